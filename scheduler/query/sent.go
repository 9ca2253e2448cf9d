package query

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call may bring its own code (state.SentCode). It then runs on any node with the right runtime,
// and ignores the targets and workflows that are registered under the same name.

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
