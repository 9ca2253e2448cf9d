package state

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// kept are fields on which no decision of an older version has to depend, because it keeps what it does not know.
var kept = []string{"notices Trouble", "workspaces PausedAt", "workspaces PausedBy", "executions CreatedBy", "schedules PausedAt", "schedules PausedBy", "runs Labels",
	"executions Used", "executions Expects", "executions FailedItems", "served Peaks", "holds Expects", "runs FirstBy", "runs FirstSchedule"}

// testdata/fields.baseline has the fields of all rows that the baseline knows. A field or table that came later is in Introduced, unless it is only
// kept.
func TestNewFieldsAreIntroduced(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("testdata", "fields.baseline"))
	if err != nil {
		t.Fatal(err)
	}
	known := append(strings.Split(string(text), "\n"), kept...)
	for _, s := range specs {
		for _, f := range reflect.VisibleFields(reflect.TypeOf(s.empty()).Elem()) {
			introduced := func(one Format) bool { return one.Table == s.number && (one.Field == "" || one.Field == f.Name) }
			if name := s.name + " " + f.Name; !f.Anonymous && f.IsExported() && !slices.Contains(known, name) && !slices.ContainsFunc(Introduced, introduced) {
				t.Errorf("%s is newer than the baseline: add a row to Introduced, or say here that older versions need not know it", name)
			}
		}
	}
}

// olderExecution is one of a version that knows fewer fields.
type olderExecution struct {
	rowCommon
	Run       string     `codec:"r"`
	Step      int        `codec:"s"`
	Attempt   int        `codec:"a"`
	Workspace string     `codec:"w"`
	Module    string     `codec:"m"`
	Target    string     `codec:"t"`
	Type      TargetType `codec:"y"`
	Tier      Tier       `codec:"i"`
	CreatedAt int64      `codec:"c"`
	Due       bool       `codec:"u"`
	Result    *Result    `codec:"z"`
}

func TestOlderNodesWriteUsageAsItWasRead(t *testing.T) {
	t.Parallel()
	written, err := encode(&Execution{Run: "R1", Result: &Result{Type: ResultValue}, Used: &Usage{CPU: 200, Read: 70_000, Written: 5, Memory: 5 << 30, Exact: true, Of: 3 << 30}})
	if err != nil {
		t.Fatal(err)
	}
	var older olderExecution
	if err := decode(written, &older); err != nil {
		t.Fatal(err)
	}
	if again, err := encode(&older); err != nil || string(again) != string(written) {
		t.Errorf("%x became %x, %v", written, again, err)
	}
}
