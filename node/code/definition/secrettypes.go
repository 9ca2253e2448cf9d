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

// ChangedSecretParameters returns the workflows of a workspace that were written when a SecretStr
// parameter still got a plain string, which versions up to 0.4.0 passed.
func ChangedSecretParameters(v *state.View, workspaceID string) (changed []apitype.SecretParameters) {
	workspace := v.Workspace(workspaceID)
	if workspace == nil || !workspace.Live() {
		return nil
	}
	hasOlderNodes := !state.FeatureSecretTypes.SupportedByAll(v)
	for w := range v.Workflows(workspace.ID) {
		var d apitype.Definition
		if !bytes.Contains(w.Definition, []byte("Secret")) || json.Unmarshal(w.Definition, &d) != nil {
			continue
		}
		isOlderCode := hasOlderNodes || wasDeployedBeforeUpgrade(v, w)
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
			if isOlderCode || hasOlderSchema {
				found.Parameters = append(found.Parameters, p.Name)
			}
		}
		if found.Parameters != nil {
			changed = append(changed, found)
		}
	}
	return changed
}

// wasDeployedBeforeUpgrade reports whether the current code of a workflow is from before the upgrade.
// A rollback registers such code again, with the newer schemas.
func wasDeployedBeforeUpgrade(v *state.View, w *state.Workflow) bool {
	d := v.DeploymentByModule(w.Workspace, w.Module)
	if d == nil {
		return false
	}
	for version := range v.VersionsWithCode(d, d.Current().Code) {
		if version.At < v.Setting(state.SettingSecretTypesSince, 0) {
			return true
		}
	}
	return false
}
