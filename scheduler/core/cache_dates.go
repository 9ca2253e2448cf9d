package core

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// keyDatesAsInPython gives a submitted workflow the cache key of the equal call in Python. A day from
// a command or a backfill is a string until the process converts it, and would otherwise be computed twice.
func (d *Decision) keyDatesAsInPython(workspace string, s *state.Step) (err error) {
	if s.Cache == nil || s.Sent != nil {
		return nil
	}
	w := d.Workflow(workspace, s.Module, s.Target)
	if w == nil {
		return nil
	}
	var definition struct {
		Parameters []struct {
			Name   string
			Schema parameterSchema
		}
	}
	_ = json.Unmarshal(w.Definition, &definition) // any other schema is not that of a date
	names := query.ArgumentNames(&d.View, workspace, s)
	typed := *s
	typed.Arguments = slices.Clone(s.Arguments)
	for _, p := range definition.Parameters {
		i := slices.Index(names, p.Name)
		if i < 0 || i >= len(s.Arguments) || !p.Schema.isDate() {
			continue
		}
		if day, err := time.Parse(`"2006-01-02"`, string(s.Arguments[i].Data)); err == nil {
			typed.Arguments[i] = state.Value{
				Data: []byte(`{"type":"date","value":"` + day.Format(time.DateOnly) + `"}`),
			}
		}
	}
	s.CacheKey, err = cacheKey(&typed)
	return err
}

// parameterSchema is the part of a JSON Schema that identifies a date.
type parameterSchema struct {
	Type   any
	Format string
	AnyOf  []parameterSchema
}

// isDate reports whether the schema is that of a date, or of an optional one.
func (s parameterSchema) isDate() bool {
	options := slices.DeleteFunc(
		slices.Clone(s.AnyOf),
		func(option parameterSchema) bool { return option.Type == "null" },
	)
	return s.Format == "date" || (len(options) == 1 && options[0].isDate())
}
