package definition

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ParseManifests decodes and validates definitions by module and name, and records the first
// validation error in b.
func ParseManifests(b *fields.Object, field string) (out []core.ModuleManifest) {
	var manifests map[string]map[string]json.RawMessage
	b.Field(field, &manifests)
	refuse := func(subject string, err error) []core.ModuleManifest {
		b.Reject(field, "invalid", subject+": "+err.Error())
		return nil
	}
	for _, module := range slices.Sorted(maps.Keys(manifests)) {
		if len(module) > fields.MaxName || !fields.ModuleName.MatchString(module) {
			return refuse("module "+fields.Quote(module), errors.New("the name is not a valid Python module name"))
		}
		m := core.ModuleManifest{Module: module}
		for _, name := range slices.Sorted(maps.Keys(manifests[module])) {
			if len(name) > fields.MaxName || !fields.TargetName.MatchString(name) {
				return refuse("workflow "+fields.Quote(name), errors.New("the name is not a valid Python function name"))
			}
			d, err := readDefinition(manifests[module][name])
			if err != nil {
				return refuse("workflow "+fields.Quote(module+"/"+name), err)
			}
			w, err := Registration(name, d)
			if err != nil {
				return refuse("workflow "+fields.Quote(module+"/"+name), err)
			}
			m.Workflows = append(m.Workflows, w)
		}
		out = append(out, m)
	}
	return out
}
