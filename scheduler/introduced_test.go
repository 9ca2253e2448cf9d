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

// harmless are fields that older leaders may ignore, with what happens then.
var harmless = map[string]string{
	"look_for_alerts Faults":    "there is no alert for them",
	"submit_input FormerKey":    "a question of the first format is asked again",
	"report_result Used":        "what the execution has used is not known",
	"report_result FailedItems": "they are not shown",
	"end_lease Used":            "what the execution has used is not known",
}

// testdata/fields.baseline has the fields of all requests that the baseline knows. A field that came later is in state.Introduced, or older
// leaders may ignore it.
func TestNewFieldsAreIntroduced(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("testdata", "fields.baseline"))
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Split(string(text), "\n")
	for _, k := range kinds {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(k.empty()).Elem()) {
			name := k.name + " " + f.Name
			introduced := func(f state.Format) bool { return f.Request == k.name && (f.Field == "" || k.name+" "+f.Field == name) }
			if !f.Anonymous && f.IsExported() && !slices.Contains(known, name) && harmless[name] == "" && !slices.ContainsFunc(state.Introduced, introduced) {
				t.Errorf("%s is newer than the baseline: add a row to state.Introduced, or say here why older leaders may ignore it", name)
			}
		}
	}
}
