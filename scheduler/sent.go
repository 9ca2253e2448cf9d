package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call may bring its own code (state.SentCode). It then runs on any node with the right runtime,
// and ignores the targets and workflows that are registered under the same name.

// maxSentCodeID is the maximum length of the ID of sent code, in bytes.
const maxSentCodeID = 4 << 10

// checkSent validates the code of a call, if it has any.
func (d *decision) checkSent(workspace string, code *state.SentCode) error {
	if code == nil {
		return nil
	}
	declared, ok := state.SentDeclaration(code.ID)
	if !ok || len(code.ID) > maxSentCodeID || strings.ContainsFunc(code.ID, unicode.IsControl) || code.Digest == "" {
		return refuse(CodeBadRequest, "the options of the sent code are invalid, or longer than %d bytes", maxSentCodeID)
	}
	for _, l := range declared.Limits {
		limit := SetLimit{Name: l.Name, Most: l.Max, Rate: l.Rate}
		if err := limit.Check(); err != nil {
			return err
		}
		if slices.ContainsFunc(l.Params, func(p state.LimitParam) bool { return p.Index < 0 }) {
			return refuse(CodeBadRequest, "the limit %s refers to a negative argument index", l.Name)
		}
	}
	for name, amount := range declared.Resources {
		if amount <= 0 || amount > maxAmount*state.AmountUnit {
			return refuse(CodeBadRequest, "needs: the amount of %s must be positive, and at most %d", name, maxAmount)
		}
	}
	if slices.ContainsFunc(code.Program.References, func(r state.Reference) bool { return r.Kind != "fragment" }) {
		return refuse(CodeBadRequest, "sent code cannot refer to executions, inputs or assets: pass them as arguments")
	}
	return d.checkSentPackages(workspace, code.ID)
}

// checkSentPackages refuses sent code that needs a deployment that the workspace does not have.
func (d *decision) checkSentPackages(workspace, code string) error {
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

// programOf returns the values that a step stores for its sent code, if it has any.
func programOf(code *state.SentCode) []state.Value {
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

// calleeKey identifies what a call runs, for matching it with other calls.
func (r *SubmitStep) calleeKey() string { return calleeKey(r.Module+":"+r.Target, r.Sent) }

// calleeKey returns name, qualified with the code's version if the call has sent code. The same
// name may refer to different code in each cell of each notebook.
func calleeKey(name string, sent *state.SentCode) string {
	if sent == nil {
		return name
	}
	return name + " " + sent.Digest
}

// sentNeeds returns the resources that the executions of sent code need.
func sentNeeds(code string) state.Amounts {
	declared, _ := state.SentDeclaration(code)
	return declared.Resources
}

// declareSent adds the limits and resources of the sent code that has unfinished executions.
func (l *DeclaredLimits) declareSent() {
	for c := range l.view.SentClasses() {
		declared, _ := state.SentDeclaration(c.Code)
		if len(declared.Limits) > 0 {
			l.declare(c, declared.Limits)
		}
		for name := range declared.Resources {
			l.addResourceNeed(c, name)
		}
	}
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
