package definition

import (
	"encoding/json"
	"regexp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// secretType matches pydantic's secret types in an annotation.
var secretType = regexp.MustCompile(`\bSecret(?:Str\b|Bytes\b|\[)`)

// SecretParameters names the parameters of a workflow that have one of pydantic's secret types.
// Versions before state.SchemaSecretTypes pass them plain strings.
type SecretParameters struct {
	Workspace  string // name
	Workflow   string // MODULE/NAME
	Parameters []string
}

// FindSecretParameters returns the workflows of all live workspaces that have such parameters.
func FindSecretParameters(v *state.View) (all []SecretParameters) {
	for w := range v.AllWorkflows() {
		var d apitype.Definition
		workspace := v.Workspace(w.Workspace)
		if workspace == nil || !workspace.Live() || json.Unmarshal(w.Definition, &d) != nil {
			continue
		}
		found := SecretParameters{Workspace: workspace.Name, Workflow: w.Module + "/" + w.Name}
		for _, p := range d.Parameters {
			if p.Annotation != nil && secretType.MatchString(*p.Annotation) {
				found.Parameters = append(found.Parameters, p.Name)
			}
		}
		if found.Parameters != nil {
			all = append(all, found)
		}
	}
	return all
}
