package bench

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func TestWorkloads(t *testing.T) {
	t.Parallel()
	got, err := Workloads([]string{"w5", "w6-keys", "w6", "w3-5000", "w1"})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"w1", "w3-5000", "w6", "w6-keys", "w5"}, got); diff != "" {
		t.Error(diff)
	}
	if got, err := Workloads(nil); err != nil || len(got) != 9 {
		t.Errorf("%v, %v", got, err)
	}
	got, err = Workloads([]string{"w11-arrow", "w9", "w1"})
	if diff := cmp.Diff([]string{"w1", "w9-numpy", "w9-pandas", "w9-arrow", "w9-polars", "w11-arrow"}, got); diff != "" {
		t.Error(diff, err)
	}
	if _, err := Workloads([]string{"w0"}); err == nil {
		t.Error("an unknown workload was accepted")
	}
}

func TestPercentile(t *testing.T) {
	t.Parallel()
	var d []time.Duration
	for i := range 100 {
		d = append(d, time.Duration(i+1))
	}
	for p, want := range map[float64]time.Duration{0: 1, 0.5: 50, 0.9: 90, 0.99: 99, 1: 100} {
		if got := percentile(d, p); got != want {
			t.Errorf("percentile(%v) = %d, want %d", p, got, want)
		}
	}
	if got := percentile(nil, 0.5); got != 0 {
		t.Errorf("percentile of no samples: %d", got)
	}
}

func TestRound(t *testing.T) {
	t.Parallel()
	for in, want := range map[float64]float64{0: 0, 1.23456: 1.23, 0.0123456: 0.0123, 123456: 123000, 999.9: 1000} {
		if got := round(in); got != want {
			t.Errorf("round(%v) = %v, want %v", in, got, want)
		}
	}
}

// TestBudget merges the stages of two nodes. The earliest timestamp of each stage is used, and
// missing stages are skipped.
func TestBudget(t *testing.T) {
	t.Parallel()
	durations, offsets := map[string][]time.Duration{}, map[string][]time.Duration{}
	begin, end := addStageTimes([]client.TraceEvent{
		{Stage: "committed", Node: "n2", At: 130}, {Stage: "submit_received", Node: "n1", At: 100},
		{Stage: "committed", Node: "n1", At: 150}, {Stage: "assign_received", Node: "n3", At: 190}, {Stage: "unknown", At: 1},
	}, durations, offsets)
	if begin != 100 || end != 190 {
		t.Errorf("begin = %d, end = %d, want 100, 190", begin, end)
	}
	type times = map[string][]time.Duration
	if diff := cmp.Diff(times{"submit_received": {0}, "committed": {30}, "assign_received": {60}}, durations); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(times{"submit_received": {0}, "committed": {30}, "assign_received": {90}}, offsets); diff != "" {
		t.Error(diff)
	}
}

func TestBaselineAndMemory(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	base, err := MeasureBaseline(t.Context(), "", t.TempDir(), 2)
	if err != nil {
		t.Fatal(err)
	}
	if base.ForkMS <= 0 || base.ForkRate <= 0 || base.ForkedJobMS <= 0 || base.StartMS <= base.ForkMS || base.FdatasyncMS <= 0 || base.Python == "" {
		t.Errorf("%+v", base)
	}
	if _, err := MeasureBaseline(t.Context(), "no-such-python", t.TempDir(), 2); err == nil {
		t.Error("no error for a missing interpreter")
	}
}
