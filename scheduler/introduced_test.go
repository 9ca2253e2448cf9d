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
	"add_dependency Requested": "no failure is marked as unrequested while the mesh has an older node",
	"report_result Raised":     "it derives the kind from the name of the exception",
	"put_schedule FailedRuns":  "it starts new runs, as it always has",
	"update_session Report":    "messages do not say why a worker lacks deployed code",
	"submit_run Trace":         "its spans lack their parent",
	"submit_step Trace":        "its spans lack their parent",
	"start_run Trace":          "its spans lack their parent",
	"call_webhook Trace":       "its spans lack their parent",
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
