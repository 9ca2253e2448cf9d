package core

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A step stores its arguments together with the signature for which they were given, and the process
// that runs it binds them to its own function. This file applies the same rule before that, so that
// a command can refuse code that the arguments do not fit (DESIGN.md, "Arguments and signatures").

// CodeArgumentsMismatch is the error code for stored arguments that other code does not accept.
const CodeArgumentsMismatch = "arguments_mismatch"

// SetSignature gives a new step the signature for which its arguments were given.
func (d *Decision) SetSignature(s *state.Step, signature state.Signature) {
	s.Signature = ""
	if signature.HasNames() && s.Sent == nil { // sent code never changes
		s.Signature = signature
	}
}

// RegisteredSignature returns the signature of a workflow, or "" if it is not registered.
func RegisteredSignature(v *state.View, workspace, module, target string) state.Signature {
	if w := v.Workflow(workspace, module, target); w != nil {
		return w.Signature()
	}
	return ""
}

// IsGiven reports whether there is an argument at a position, as opposed to the parameter's default.
func IsGiven(arguments []state.Value, position int) bool {
	return position < len(arguments) && !bytes.Equal(arguments[position].Data, DefaultArgument.Data)
}

// skipsArgument reports whether a parameter before the last argument has its default.
func skipsArgument(arguments []state.Value) bool {
	return slices.ContainsFunc(arguments, func(a state.Value) bool { return bytes.Equal(a.Data, DefaultArgument.Data) })
}

// Rearrange returns arguments that were given for one signature in the order of another. If one of
// them has no parameter there, it returns them unchanged, with a clause about the function, such as
// "no longer has the parameter x".
func Rearrange(arguments []state.Value, from, to state.Signature) (_ []state.Value, problem string) {
	if from == to || !from.HasNames() || !to.HasNames() {
		return arguments, ""
	}
	positions := from.Positions(to)
	for i := len(positions); i < len(to.Names()) && !slices.Contains(positions, i); i++ {
		positions = append(positions, i) // a surplus argument has no name, so it keeps its position
	}
	var arranged []state.Value
	for i, argument := range arguments {
		switch {
		case !IsGiven(arguments, i):
			continue
		case i >= len(positions):
			return arguments, "has no parameter for argument " + strconv.Itoa(i+1)
		case positions[i] < 0:
			return arguments, "no longer has the parameter " + from.Names()[i]
		}
		for len(arranged) <= positions[i] {
			arranged = append(arranged, DefaultArgument)
		}
		arranged[positions[i]] = argument
	}
	return arranged, ""
}

// MissingArgument returns the name of the first required parameter without an argument, or "".
func MissingArgument(arguments []state.Value, signature state.Signature) string {
	for i, p := range signature.Parameters() {
		if p.Required() && !IsGiven(arguments, i) {
			return p.Name
		}
	}
	return ""
}

// Callee describes the function that the executions of a class run.
type Callee struct {
	// Signatures has several elements if the local files of nodes differ, and none if it is unknown.
	Signatures []state.Signature
}

// CalleeOf returns what the sessions declare about a class. A workflow's registration stands in for
// code that they have not declared yet.
func CalleeOf(v *state.View, c state.Class) (callee Callee) {
	c = c.Untagged()
	for s := range v.SessionsByWorkspace(c.Workspace) {
		i := slices.IndexFunc(s.Targets, func(t state.DeclaredTarget) bool { return t.Name == c.Target && t.Class(s.Workspace) == c })
		if i < 0 || s.State == state.SessionLost {
			continue
		}
		signature := s.Targets[i].Signature
		if signature != "" && !slices.Contains(callee.Signatures, signature) {
			callee.Signatures = append(callee.Signatures, signature)
		}
	}
	if callee.Signatures == nil && c.Code == v.CodeForModule(c.Workspace, c.Module) {
		if signature := RegisteredSignature(v, c.Workspace, c.Module, c.Target); signature != "" {
			callee.Signatures = []state.Signature{signature}
		}
	}
	return callee
}

// Misfit returns a clause about why the function cannot take the arguments of a step, or "". If
// nodes have different files, it is enough that one of them can.
func (c Callee) Misfit(s *state.Step) (problem string) {
	arguments := s.Arguments
	if s.Items > 0 || !s.Signature.HasNames() { // the arguments of a batch are inside one value
		return ""
	}
	for _, signature := range c.Signatures {
		if problem = misfit(arguments, s.Signature, signature); problem == "" {
			break
		}
	}
	return problem
}

func misfit(arguments []state.Value, from, to state.Signature) string {
	if from == to || !to.HasNames() {
		return ""
	}
	arranged, problem := Rearrange(arguments, from, to)
	if problem != "" {
		return problem
	}
	if name := MissingArgument(arranged, to); name != "" && !from.IsStub() { // a decorator may supply what a stub omits
		return "requires the argument " + name
	}
	return ""
}

// CheckArguments refuses to run a step with the current code of a workspace if its arguments do not
// fit. latest is the step's latest attempt.
func (d *Decision) CheckArguments(s *state.Step, latest *state.Execution, workspace string) *Error {
	if state.IsSent(latest.Code) {
		return nil
	}
	class := state.Class{Workspace: workspace, Module: s.Module, Target: s.Target, Type: s.Type, Code: d.CodeForModule(workspace, s.Module)}
	problem := CalleeOf(&d.View, class).Misfit(s)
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
	if name := MovedParameter(version, w, w.Signature().Names(), len(s.Arguments)); name != "" {
		return "has the parameter " + name + " in another position, and they were stored without names"
	}
	return ""
}

// ParameterHash returns an element of state.DeployedVersion.Parameters, so it must never change.
func ParameterHash(w *state.Workflow, position int, name string, schema []byte) uint32 {
	return uint32(state.TargetHash(w.Module, w.Name+" "+strconv.Itoa(position)+" "+name+" "+string(schema)))
}

// HadParameter reports whether a workflow had a parameter in a replaced version, which may be nil.
func HadParameter(version *state.DeployedVersion, w *state.Workflow, position int, name string, schema []byte) (found bool) {
	if version != nil {
		_, found = slices.BinarySearch(version.Parameters, ParameterHash(w, position, name, schema))
	}
	return found
}

// MovedParameter returns the first of a workflow's current parameters that had another of the first
// count positions in a replaced version, or "".
func MovedParameter(version *state.DeployedVersion, w *state.Workflow, names []string, count int) string {
	for i, name := range names {
		for earlier := range count {
			if earlier != i && HadParameter(version, w, earlier, name, nil) {
				return name
			}
		}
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
