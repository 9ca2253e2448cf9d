package scheduler

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ignorableFields lists the unreleased fields, as "request Field", that older leaders may ignore,
// and the consequence when they do.
var ignorableFields = map[string]string{
	"update_session FullDisk":           "a full worker still gets work",
	"update_session FullDisk.Directory": "the same",
	"update_session FullDisk.Needed":    "the same",
	"update_session FullDisk.InUse":     "the same",
	"deploy KeepQueued":                 "an older leader never moves queued runs",
	"put_alert ToWorkflow":              "the next newer leader sets it",
	"look_for_alerts ToWorkflows":       "only the leader issues it",
	"note_found Files":                  "only the warning is missing",
	"see_member MemoryLimit":            "only the leader issues it",
	"start_run Transient":               "the key is then kept for 24 hours",
}

// testdata/fields.baseline lists the fields of all requests as of the released schema. A later
// field needs a row with a higher number in state.Introduced, unless it is listed in
// ignorableFields.
func TestNewFieldsAreIntroduced(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("testdata", "fields.baseline"))
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Split(string(text), "\n")
	for _, k := range kinds {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(k.newRequest()).Elem()) {
			name := k.name + " " + f.Name
			introduced := func(f state.Format) bool {
				return f.Schema > state.Released && f.Request == k.name && (f.Field == "" || k.name+" "+f.Field == name)
			}
			if !f.Anonymous && f.IsExported() && !slices.Contains(known, name) && ignorableFields[name] == "" && !slices.ContainsFunc(state.Introduced, introduced) {
				t.Errorf("%s is not in a released schema: add a row with Schema: %d to state.Introduced, or list it in ignorableFields", name, state.Released+1)
			}
		}
	}
}
