//go:build e2e

package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// TestReleasedLeadersRestoreRows gives the rows of a run to the code of each release up to 0.4.0,
// with every field that Introduced allows beside that release. Such a leader archives or restores a
// run only if it gets the same digest twice, which is unlikely once a row has two unknown fields.
func TestReleasedLeadersRestoreRows(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		generation, schema int
		// released lists the fields that already broke the rule in 0.4.0. Do not add to it.
		released string
	}{
		{e2e.From9a33083f, 2, `executions.or executions.~p executions.~w executions.~~j executions.~~x executions.~~~f
			inputs.al inputs.ru steps.al steps.~i steps.~~k steps.~~u steps.~~w`},
		{e2e.From71f8ef24, 3, "executions.~~x executions.~~~f steps.~~k steps.~~u steps.~~w"},
		{e2e.FromE7d9da17, 4, ""},
		{e2e.FromF4ae0209, 5, ""},
	} {
		commit := e2e.Baseline(t)[tt.generation]
		t.Run(commit, func(t *testing.T) {
			got := unstableFields(t, commit, sampleRuns(t, tt.schema))
			if want := strings.Fields(tt.released); !slices.Equal(got, want) {
				t.Errorf("this release cannot restore runs with the fields %v, want only %v: add a row to state.Introduced for each new one", got, want)
			}
		})
	}
}

// storedWithSignatures lists the fields that stay empty unless core.StoresSignatures allows them.
var storedWithSignatures = map[state.Table][]string{
	state.TableSteps:      {"Signature", "Map"},
	state.TableRuns:       {"KeyHash", "Successor"},
	state.TableExecutions: {"BatchFailure"},
}

// sampleRun is a run that has one row.
type sampleRun struct {
	ID  string
	Row state.Effect
}

// sampleRuns returns a row of each table that is archived, with all fields that a schema allows.
func sampleRuns(t *testing.T, schema int) (runs []sampleRun) {
	t.Helper()
	isGated := func(table state.Table, field string) bool {
		if slices.Contains(storedWithSignatures[table], field) {
			return !state.FeatureSignatures.SupportedBy(schema)
		}
		return slices.ContainsFunc(state.Introduced, func(f state.Format) bool {
			return f.Schema > schema && f.Table == table && f.Field == field
		})
	}
	const emptyMap = 0x80
	for table := range state.Table(math.MaxUint8) {
		row, err := state.Effect{Table: table, Row: []byte{emptyMap}}.Decode()
		if unknownTable := new(state.TooOldError); errors.As(err, &unknownTable) || isGated(table, "") {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		fields := reflect.ValueOf(row).Elem()
		for _, f := range reflect.VisibleFields(fields.Type()) {
			if f.IsExported() && !f.Anonymous && !isGated(table, f.Name) {
				setNonZero(fields.FieldByIndex(f.Index))
			}
		}
		if id := state.RunOf(row); id != "" {
			effect, err := state.EncodeRow(row)
			if err != nil {
				t.Fatal(err)
			}
			runs = append(runs, sampleRun{id, effect})
		}
	}
	return runs
}

// setNonZero gives a field a value that omitempty does not omit.
func setNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("R1:1:1") // some keys start with the ID of an execution
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				setNonZero(v.Field(i))
			}
		}
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// unstableFields runs ../testdata/reencode in the source of a commit, and returns its sorted lines.
func unstableFields(t *testing.T, commit string, runs []sampleRun) []string {
	t.Helper()
	source := e2e.Checkout(t, commit)
	input, err := json.Marshal(runs)
	if err = errors.Join(err, os.CopyFS(filepath.Join(source, "reencode"), os.DirFS(e2e.Testdata("reencode")))); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", "run", "-trimpath", "./reencode")
	cmd.Dir, cmd.Stdin, cmd.Stderr = source, bytes.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("reencode: %v\n%s", err, &stderr)
	}
	return slices.Sorted(strings.FieldsSeq(string(out)))
}
