package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
)

// AllMissingSecrets returns the missing secrets of local modules and of current deployed versions.
func AllMissingSecrets(v *state.View, workspaces map[string]apitype.Workspace) (all []apitype.MissingSecret) {
	for _, id := range slices.Sorted(maps.Keys(workspaces)) {
		all = append(all, MissingSecrets(v, id, currentCodes(v, id)...)...)
	}
	return all
}

// currentCodes returns the code of local modules, which is "", and that of current deployed versions.
func currentCodes(v *state.View, workspace string) []string {
	codes := []string{""}
	for d := range v.Deployments(workspace) {
		if d.Active() {
			codes = append(codes, d.Current().Code)
		}
	}
	return codes
}

// MissingSecrets returns the secrets that the served targets of some code declare, but that a
// workspace neither has nor inherits.
func MissingSecrets(v *state.View, workspace string, codes ...string) []apitype.MissingSecret {
	return uninheritedSecrets(v, workspace, workspace, codes)
}

// uninheritedSecrets returns the secrets that a workspace's code declares, but that source neither has
// nor inherits.
func uninheritedSecrets(v *state.View, workspace, source string, codes []string) (missing []apitype.MissingSecret) {
	targets := map[string][]string{}
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			if s.State == state.SessionLost || t.Name == "" || t.Name == definition.ExecutorTask || !slices.Contains(codes, t.Code) {
				continue
			}
			for name := range strings.FieldsSeq(t.Secrets + " " + t.ProjectSecrets) {
				if v.InheritedSecret(source, name) == nil {
					targets[name] = append(targets[name], t.Module+"/"+t.Name)
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		slices.Sort(targets[name])
		distinct := slices.Compact(targets[name])
		missing = append(missing, apitype.MissingSecret{Workspace: v.Workspace(workspace).Name, Name: name, Target: distinct[0], Targets: len(distinct)})
	}
	return missing
}
