package state

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// preservedFields lists unreleased fields, as "table Field", on which no decision of an older
// version depends. Older versions preserve unknown fields.
var preservedFields = []string{
	"deployments BadVersions", "deployments Digests", "runs RollbackDecisions",
	"runs SafeDefaults", "holds Lent", "once_keys Module", "requests Workflow",
	"executions HasCachedCaller", "executions Inputs", "executions Origin", "executions Unchecked",
	"kept Code", "kept Inputs", "triggers WasActive", "executions CodeHash",
	"executions StartsUnmarked", "workspaces Creator",
}

// testdata/fields.baseline lists the fields of all rows as of the released schema. A later field or
// table needs a row with a higher number in Introduced, unless it is listed in preservedFields.
func TestNewFieldsAreIntroduced(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile(filepath.Join("testdata", "fields.baseline"))
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Split(string(data), "\n")
	known := slices.Concat(released, preservedFields)
	for _, s := range specs {
		isNewTable := !slices.ContainsFunc(released, func(line string) bool { return strings.HasPrefix(line, s.name+" ") })
		for _, f := range reflect.VisibleFields(reflect.TypeOf(s.newRow()).Elem()) {
			introduced := func(format Format) bool {
				return format.Schema > Baseline && format.Table == s.number &&
					(format.Field == "" || format.Field == f.Name)
			}
			name := s.name + " " + f.Name
			if f.Anonymous || !f.IsExported() || slices.Contains(known, name) || slices.ContainsFunc(Introduced, introduced) {
				continue
			}
			if isNewTable {
				t.Errorf("table %s is not in a released schema. %s", s.name, missingRow(t, s.number, ""))
				break
			}
			t.Errorf("%s is not in a released schema. %s\n"+
				"If no decision depends on the field, add this to preservedFields in consensus/state/introduced_test.go instead:\n\t%[1]q,",
				name, missingRow(t, s.number, f.Name))
		}
	}
}

// missingRow returns the instruction to add a table, or one of its fields, to Introduced.
func missingRow(t *testing.T, table Table, field string) string {
	t.Helper()
	source, err := os.ReadFile("tables.go")
	if err != nil {
		t.Fatal(err)
	}
	constant := regexp.MustCompile(fmt.Sprintf(`(\w+) +Table = %d\b`, int(table))).FindSubmatch(source)
	if constant == nil {
		t.Fatalf("tables.go has no constant for table %d", int(table))
	}
	release := cmp.Or(Introduced.Release(Baseline+1), "NEXT VERSION")
	row := fmt.Sprintf("Schema: %d, Release: %q, Feature: %q, Table: %s",
		Baseline+1, release, cmp.Or(field, table.String()), constant[1])
	if field != "" {
		row += fmt.Sprintf(", Field: %q", field)
	}
	return "Add this row to Introduced in consensus/state/schema.go, and word its Feature for users:\n\t{" + row + "},"
}

// olderExecution is an execution row as defined by a version with fewer fields.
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

func TestOlderNodesPreserveUsage(t *testing.T) {
	t.Parallel()
	written, err := encode(&Execution{Run: "R1", Result: &Result{Type: ResultValue}, Usage: &Usage{CPU: 200, Read: 70_000, Written: 5, Memory: 5 << 30, Exact: true, Available: 3 << 30}})
	if err != nil {
		t.Fatal(err)
	}
	var older olderExecution
	if err := decode(written, &older); err != nil {
		t.Fatal(err)
	}
	if reencoded, err := encode(&older); err != nil || string(reencoded) != string(written) {
		t.Errorf("%x became %x, %v", written, reencoded, err)
	}
}
