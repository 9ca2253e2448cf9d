package core

import (
	"bytes"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CodeArgumentsMismatch is the error code for stored arguments that other code does not accept.
const CodeArgumentsMismatch = "arguments_mismatch"

// SetSignature gives a new step the signature for which its arguments were given.
func (d *Decision) SetSignature(s *state.Step, signature state.Signature) {
	s.Signature = ""
	if signature.HasNames() && s.Sent == nil { // sent code never changes
		s.Signature = signature
	}
}

// skipsArgument reports whether a parameter before the last argument has its default.
func skipsArgument(arguments []state.Value) bool {
	return slices.ContainsFunc(arguments, func(a state.Value) bool { return bytes.Equal(a.Data, query.DefaultArgument.Data) })
}

// CheckArguments refuses to run a step with the current code of a workspace if its arguments do not
// fit. latest is the step's latest attempt.
func (d *Decision) CheckArguments(s *state.Step, latest *state.Execution, workspace string) *Error {
	if state.IsSent(latest.Code) {
		return nil
	}
	class := state.Class{Workspace: workspace, Module: s.Module, Target: s.Target, Type: s.Type, Code: d.CodeForModule(workspace, s.Module)}
	problem := query.CalleeOf(&d.View, class).Misfit(s)
	if s.Signature == "" && !s.Edited {
		problem = d.misfitWithoutNames(s, workspace)
	}
	if problem == "" {
		return nil
	}
	hint := "change its parameters back, or start a new run"
	if name, isMissing := strings.CutPrefix(problem, "requires the argument "); isMissing {
		hint = "supply it with 'coflux runs repair " + s.ID().String() + " --arg " + name + "=VALUE', or " + hint
	}
	if latest.Result == nil {
		hint = "let it run on its version, or change its parameters back"
	} else if latest.Code != "" && latest.Code != class.Code {
		hint = "'coflux runs rerun --same-version " + s.ID().String() + "' uses the earlier code. Otherwise " + hint
	}
	return &Error{Code: CodeArgumentsMismatch, Hint: hint,
		Message: "the stored arguments do not fit the current " + s.Module + "/" + s.Target + ", which " + problem}
}

// misfitWithoutNames is like Callee.Misfit for a step that has no signature. It can only check a
// workflow whose first attempt has a version that is still retained.
func (d *Decision) misfitWithoutNames(s *state.Step, workspace string) string {
	w := d.Workflow(workspace, s.Module, s.Target)
	first := d.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1})
	if w == nil || first == nil || first.Code == d.CodeForModule(workspace, s.Module) {
		return ""
	}
	_, version := d.DeploymentByCode(first.Workspace, first.Code)
	if name := query.MovedParameter(version, w, w.Signature().Names(), len(s.Arguments)); name != "" {
		return "has the parameter " + name + " in another position, and they were stored without names"
	}
	return ""
}

// MaskArguments hides the arguments that a workflow declares with a secret type from users.
func (d *Decision) MaskArguments(workspace string, s *state.Step) {
	if s.Type != state.TypeWorkflow {
		return
	}
	if w := d.Workflow(workspace, s.Module, s.Target); w.HasSecretParameters() {
		s.Arguments = w.MaskArguments(s.Signature.Names(), s.Arguments)
	}
}
