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
	"submit_input Reused": "the request is refused, and every attempt warns about the reused answer",
	"submit_step Item":    "older leaders refuse a failed item because of its Type, and treat a retried item as a regular call",
	"deploy Repair":       "the next deployment does not warn that it undoes a repair",
	"deploy Git":          "the version has no Git commit",
	"submit_step Replay":  "the field is only set when every node supports the history",
	"suspend Replays":     "the next attempt calls failed steps again, as it did in that version",

	"deploy ConfirmRenames": "a renamed trigger starts from scratch, as it did in that version",

	"submit_step Unmatched": "a call that has moved into a task is repeated with a warning, as before",
	"read_calls Run":        "it is only sent after a refusal that older leaders do not make",
	"submit_step Identity":  "the step has no idempotency key, and reading it raises an error",

	"look_for_alerts FillingDisks": "the leader makes this request itself",

	"cancel Force": "no workflow cleans up under an older leader",

	"submit_input Alias":         "the question is matched by its regular key only, as before",
	"submit_step CanonicalEqual": "the call is matched by its regular key only, as before",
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
