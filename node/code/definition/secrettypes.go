package definition

import (
	"bytes"
	"encoding/json"
	"regexp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// secretType matches pydantic's secret types in an annotation. The group is empty for Secret[T].
var secretType = regexp.MustCompile(`\bSecret(?:(Str|Bytes)\b|\[)`)

// ChangedSecretParameters returns the workflows of a workspace that were registered when a SecretStr
// parameter still got a plain string, which versions up to 0.4.0 passed.
func ChangedSecretParameters(v *state.View, workspace *state.Workspace) (changed []apitype.SecretParameters) {
	if !workspace.Live() {
		return nil
	}
	hasOlderNodes := !state.FeatureSecretTypes.SupportedByAll(v)
	for w := range v.Workflows(workspace.ID) {
		var d apitype.Definition
		if !bytes.Contains(w.Definition, []byte("Secret")) || json.Unmarshal(w.Definition, &d) != nil {
			continue
		}
		found := apitype.SecretParameters{Workspace: workspace.Name, Workflow: w.Module + "/" + w.Name}
		for _, p := range d.Parameters {
			if p.Annotation == nil {
				continue
			}
			match := secretType.FindStringSubmatch(*p.Annotation)
			if match == nil {
				continue
			}
			// Newer versions register SecretStr and SecretBytes with the schema of a string.
			hasOlderSchema := match[1] != "" && !bytes.Contains(p.Schema, []byte(`"string"`))
			if hasOlderNodes || hasOlderSchema {
				found.Parameters = append(found.Parameters, p.Name)
			}
		}
		if found.Parameters != nil {
			changed = append(changed, found)
		}
	}
	return changed
}
