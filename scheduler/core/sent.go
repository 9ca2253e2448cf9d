package core

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call may bring its own code (state.SentCode). It then runs on any node with the right runtime,
// and ignores the targets and workflows that are registered under the same name.

// MaxSentCodeID is the maximum length of the ID of sent code, in bytes.
const MaxSentCodeID = 4 << 10

// CheckSent validates the code of a call, if it has any.
func (d *Decision) CheckSent(workspace string, code *state.SentCode) error {
	if code == nil {
		return nil
	}
	declared, ok := state.SentDeclaration(code.ID)
	if !ok || len(code.ID) > MaxSentCodeID || strings.ContainsFunc(code.ID, unicode.IsControl) || code.Digest == "" {
		return Refuse(CodeBadRequest, "the options of the sent code are invalid, or longer than %d bytes", MaxSentCodeID)
	}
	for _, l := range declared.Limits {
		limit := SetLimit{Name: l.Name, Most: l.Max, Rate: l.Rate}
		if err := limit.Check(); err != nil {
			return err
		}
		if slices.ContainsFunc(l.Params, func(p state.LimitParam) bool { return p.Index < 0 }) {
			return Refuse(CodeBadRequest, "the limit %s refers to a negative argument index", l.Name)
		}
	}
	for name, amount := range declared.Resources {
		if amount <= 0 || amount > MaxAmount*state.AmountUnit {
			return Refuse(CodeBadRequest, "needs: the amount of %s must be positive, and at most %d", name, MaxAmount)
		}
	}
	if slices.ContainsFunc(code.Program.References, func(r state.Reference) bool { return r.Kind != "fragment" }) {
		return Refuse(CodeBadRequest, "sent code cannot refer to executions, inputs or assets: pass them as arguments")
	}
	return d.CheckSentPackages(workspace, code.ID)
}

// CheckSentPackages refuses sent code that needs a deployment that the workspace does not have.
func (d *Decision) CheckSentPackages(workspace, code string) error {
	deployed := state.SentRuntime(code).Code
	if deployed == "" {
		return nil
	}
	if deployment, _ := d.DeploymentByCode(workspace, deployed); deployment != nil {
		return nil
	}
	name, _, _ := strings.Cut(deployed, "@")
	return &Error{Code: CodeBadRequest, Message: "the code uses the packages of a version of deployment " + name + " that this workspace does not have",
		Hint: "deploy " + name + " to this workspace, or send the code again"}
}

// ProgramOf returns the values that a step stores for its sent code, if it has any.
func ProgramOf(code *state.SentCode) []state.Value {
	if code == nil {
		return nil
	}
	return []state.Value{code.Program}
}

// withCurrentPackages returns the ID of sent code, changed to use the current version of its
// deployment if it has one.
func withCurrentPackages(v *state.View, workspace, code string) string {
	runtime := state.SentRuntime(code)
	name, _, _ := strings.Cut(runtime.Code, "@")
	deployment := v.Deployment(workspace, name)
	if deployment == nil {
		return code
	}
	declared, _ := state.SentDeclaration(code)
	runtime.Code = deployment.Current().Code
	return state.SentCodeID(runtime, declared)
}

// CalleeKey returns name, qualified with the code's version if the call has sent code. The same
// name may refer to different code in each cell of each notebook.
func CalleeKey(name string, sent *state.SentCode) string {
	if sent == nil {
		return name
	}
	return name + " " + sent.Digest
}

// SentNeeds returns the resources that the executions of sent code need.
func SentNeeds(code string) state.Amounts {
	declared, _ := state.SentDeclaration(code)
	return declared.Resources
}

// noRuntimeReason explains why no session serves a class of sent code.
func noRuntimeReason(v *state.View, c state.Class) string {
	runtime := state.SentRuntime(c.Code)
	var others []string
	for s := range v.SessionsByWorkspace(c.Workspace) {
		switch python := s.SentPython(); {
		case s.State == state.SessionLost || python == "":
		case python == runtime.Python:
			c.Code = runtime.Code
			if deployment, _ := v.DeploymentByCode(c.Workspace, c.Code); deployment == nil {
				return "the deployment whose packages it needs was removed"
			}
			return fmt.Sprintf("no node with Python %s has imported version %s yet: 'coflux deployments' shows what is blocking it", python, formatCodeVersion(v, c))
		default:
			others = append(others, s.NodeName+" has "+python)
		}
	}
	reason := "no node in this workspace runs Python " + runtime.Python + ", which the code was sent from"
	if len(others) > 0 {
		reason += " (" + strings.Join(others, ", ") + ")"
	}
	return reason
}
