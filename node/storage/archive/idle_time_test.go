package archive

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestCoveredTimeCountsOverlapsOnce(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var spans []span
		covered := map[int64]bool{}
		for range random.IntN(6) {
			s := span{random.Int64N(50), random.Int64N(50)}
			spans = append(spans, s)
			for at := max(s.from, 10); at < min(s.to, 40); at++ {
				covered[at] = true
			}
		}
		if got := coveredTime(spans, 10, 40); got != int64(len(covered)) {
			t.Fatalf("%v: got %d, want %d", spans, got, len(covered))
		}
	}
}

// newRunView returns a view of a run whose attempts were assigned to a node during the given spans.
// If released is set, release-waiting has caused their suspensions.
func newRunView(t *testing.T, inputs []span, steps map[int][]span, released bool) *state.View {
	t.Helper()
	var rows []state.Effect
	put := func(r state.Row) {
		effect, err := state.EncodeRow(r)
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, effect)
	}
	put(&state.Run{ID: "R", Workspace: "W", CreatedAt: 100, Inputs: len(inputs)})
	for i, in := range inputs {
		put(&state.Input{Run: "R", Number: i + 1, Workspace: "W", Execution: "R:1:1", Request: int64(i + 1), CreatedAt: in.from, Response: &state.Response{Type: state.ResponseValue, CreatedAt: in.to}})
	}
	for number, attempts := range steps {
		step := &state.Step{Run: "R", Number: number}
		if number > 1 {
			step.Parent, step.Request = "R:1:1", int64(number+10)
		}
		put(step)
		for i, a := range attempts {
			result := &state.Result{Type: state.ResultValue}
			if i < len(attempts)-1 {
				result = &state.Result{Type: state.ResultSuspended, Retry: i + 2}
			}
			e := &state.Execution{Run: "R", Step: number, Attempt: i + 1, Workspace: "W", CreatedAt: 100, Session: "S", AssignedAt: a.from, CompletedAt: a.to, Result: result}
			if released && i > 0 {
				e.CreatedAt, e.Resumption = attempts[i-1].to, &state.Resumption{QueuedAt: 100}
			}
			put(e)
		}
	}
	v, err := state.NewView(rows)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestIdleTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		inputs []span
		steps  map[int][]span
		want   int64
	}{
		{"no waiting", nil, map[int][]span{1: {{100, 200}}}, 0},
		{"waiting for a node", nil, map[int][]span{1: {{160, 200}}}, 60},
		{"waiting for input, suspended", []span{{110, 180}}, map[int][]span{1: {{100, 112}, {180, 200}}}, 70},
		{"waiting for input, not suspended", []span{{110, 180}}, map[int][]span{1: {{100, 200}}}, 70},
		{"waiting for input while a step runs", []span{{110, 180}}, map[int][]span{1: {{100, 200}}, 2: {{120, 150}}}, 40},
		{"waiting for several inputs, some overlapping", []span{{150, 170}, {110, 130}, {120, 125}, {180, 190}}, map[int][]span{1: {{100, 200}}, 2: {{160, 165}}}, 45},
		{"suspended while a step runs", nil, map[int][]span{1: {{100, 110}, {190, 200}}, 2: {{110, 190}}}, 0},
	} {
		v := newRunView(t, c.inputs, c.steps, false)
		last := v.LatestAttempt(state.StepID{Run: "R", Number: 1})
		if got := IdleTime(v, v.Run("R"), 100, last); got != c.want {
			t.Errorf("%s: IdleTime() = %d, want %d", c.name, got, c.want)
		}
	}
}

func TestReleaseDoesNotChangeIdleTime(t *testing.T) {
	t.Parallel()
	for name, inputs := range map[string][]span{"a queued call": nil, "a question": {{105, 150}}} {
		var idle []int64
		for _, attempts := range [][]span{{{100, 200}}, {{100, 110}, {190, 200}}} {
			v := newRunView(t, inputs, map[int][]span{1: attempts, 2: {{180, 190}}}, true)
			idle = append(idle, IdleTime(v, v.Run("R"), 100, v.LatestAttempt(state.StepID{Run: "R", Number: 1})))
		}
		if idle[0] != idle[1] {
			t.Errorf("%s: idle for %d ms with a process, and %d ms without", name, idle[0], idle[1])
		}
	}
}

// Lists show the same details for an archived run as for other runs.
func TestListsKeepAllSummaryFields(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	want := Summary{Run: "R", Module: "m", Target: "flow", CreatedAt: 1, CompletedAt: 9, Outcome: "value", Steps: 1}
	fields := reflect.ValueOf(&want.RunPreview).Elem()
	for i := range fields.NumField() {
		switch f := fields.Field(i); f.Kind() {
		case reflect.String:
			f.SetString("text " + fields.Type().Field(i).Name)
		case reflect.Int64:
			f.SetInt(int64(i + 1))
		case reflect.Map:
			f.Set(reflect.ValueOf(state.Labels{"customer": "4711"}))
		}
	}
	w := NewWriter(nil)
	if err := w.Add(t.Context(), want, nil); err != nil {
		t.Fatal(err)
	}
	file, err := w.Store(t.Context(), k.archiver.Reader.blobs)
	if err != nil {
		t.Fatal(err)
	}
	row, err := state.EncodeRow(&state.Pack{ID: file.ID, Workspace: "W", BlobKey: file.BlobKey, First: 1, Last: 1, Runs: "R\n"})
	if err != nil {
		t.Fatal(err)
	}
	v, err := state.NewView([]state.Effect{row})
	if err != nil {
		t.Fatal(err)
	}
	got, err := k.archiver.Reader.List(t.Context(), v, Query{Workspace: "W", Limit: 5})
	if err != nil || len(got) != 1 || !reflect.DeepEqual(got[0].RunPreview, want.RunPreview) {
		t.Errorf("%+v %v, want %+v", got, err, want.RunPreview)
	}
}
