package state

import "bytes"

// HasEdition reports whether the workflow's project sets edition, so that version 0.6.0 also gave it
// the current defaults.
func (w *Workflow) HasEdition() bool { return bytes.Contains(w.Definition, []byte(`"edition":"2027"`)) }

// HasOldDefaults reports whether the current version of a deployment was made with the defaults of version
// 0.6.0 or earlier. It also reports that of a version from 0.6.0 that has the edition but no workflows.
func (v *View) HasOldDefaults(d *Deployment) bool {
	if d.Current().SafeDefaults || len(d.ServedModules) == 0 {
		return false
	}
	for _, module := range d.ServedModules {
		for w := range v.ModuleWorkflows(d.Workspace, module) {
			if w.HasEdition() {
				return false
			}
		}
	}
	return true
}
