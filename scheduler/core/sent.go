package core

import (
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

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
		if err := CheckLimit(l.Name, l.Max, l.Rate); err != nil {
			return err
		}
		if slices.ContainsFunc(l.Params, func(p state.LimitParam) bool { return p.Index < 0 }) {
			return Refuse(CodeBadRequest, "the limit %s refers to a negative argument index", l.Name)
		}
	}
	for name, amount := range declared.Resources {
		if amount <= 0 || amount > query.MaxAmount*state.AmountUnit {
			return Refuse(CodeBadRequest, "needs: the amount of %s must be positive, and at most %d", name, query.MaxAmount)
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
