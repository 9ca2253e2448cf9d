package state

import "testing"

func TestFeatureAvailability(t *testing.T) {
	t.Parallel()
	old := &Member{ID: "b", Name: "b", Version: "1.0.0", Schema: Baseline}
	raised := &Setting{Name: SettingSchema, Value: Baseline + 1}
	for name, c := range map[string]struct {
		rows                      []Row
		committed, supportedByAll bool
		outdated                  string
	}{
		"new mesh":           {supportedByAll: true},
		"raised":             {rows: []Row{raised}, committed: true, supportedByAll: true},
		"old node":           {rows: []Row{old}, outdated: "b (1.0.0)"},
		"old node came late": {rows: []Row{raised, old}, committed: true},
		"removed node":       {rows: []Row{&Member{ID: "b", Removed: true}}, supportedByAll: true},
		"old worker":         {rows: []Row{&Session{ID: "S", Node: WorkerPrefix + "1", NodeName: "w"}}, outdated: "worker w"},
		"lost worker":        {rows: []Row{&Session{ID: "S", Node: WorkerPrefix + "1", State: SessionLost}}, supportedByAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := NewWithFormats(futureFormats)
			commit(t, s, 1, put(append(c.rows, &Member{ID: "a", Schema: Baseline + 1})...))
			v := s.View()
			gate := futureFormats.Gate("2.0.0", "hits")
			if gate.Committed(v) != c.committed || gate.SupportedByAll(v) != c.supportedByAll || gate.Available(v) != (c.outdated == "") {
				t.Errorf("Committed = %v, SupportedByAll = %v, Available = %v", gate.Committed(v), gate.SupportedByAll(v), gate.Available(v))
			}
			want := "hits requires version 2.0.0 or newer on every node, but these run an older version: " + c.outdated
			if err := gate.Require(v); (err == nil) != (c.outdated == "") || err != nil && err.Error() != want {
				t.Errorf("Require = %v", err)
			}
		})
	}
}
