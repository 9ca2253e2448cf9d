package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/google/go-cmp/cmp"
)

// Resources are never overallocated, and GPUs are assigned by index.
func TestResources(t *testing.T) {
	t.Parallel()
	const half = state.AmountUnit / 2
	for name, c := range map[string]struct {
		offered []string
		needs   state.Amounts
		want    [][]int // GPUs of each started call, out of five
	}{
		"no resources needed":              {nil, nil, [][]int{nil, nil, nil, nil, nil}},
		"one GPU per call":                 {[]string{"gpu=3"}, state.Amounts{"gpu": state.AmountUnit}, [][]int{{0}, {1}, {2}}},
		"two GPUs per call":                {[]string{"gpu=3"}, state.Amounts{"gpu": 2 * state.AmountUnit}, [][]int{{0, 1}}},
		"two halves share a GPU":           {[]string{"gpu=2"}, state.Amounts{"gpu": half}, [][]int{{0}, {0}, {1}, {1}}},
		"a fraction never spans two GPUs":  {[]string{"gpu=2"}, state.Amounts{"gpu": 2 * state.AmountUnit / 3}, [][]int{{0}, {1}}},
		"none available":                   {nil, state.Amounts{"gpu": 1}, nil},
		"non-GPU resource":                 {[]string{"licence=2"}, state.Amounts{"licence": state.AmountUnit}, [][]int{nil, nil}},
		"limited by the scarcest resource": {[]string{"memory=10G", "gpu=9"}, state.Amounts{"memory": 4 << 30 * state.AmountUnit, "gpu": state.AmountUnit}, [][]int{{0}, {1}}},
		"more than available":              {[]string{"gpu=2"}, state.Amounts{"gpu": 3 * state.AmountUnit}, nil},
		"exactly the available amount":     {[]string{"memory=1G"}, state.Amounts{"memory": 1 << 30 * state.AmountUnit}, [][]int{nil}},
		"a resource that is not offered":   {[]string{"gpu=1"}, state.Amounts{"licence": state.AmountUnit}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.OpenWithResources("S1", rig.Amounts(t, c.offered...), c.needs)
			root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
			var got [][]int
			ids := r.CallWithInts(root, 1, 1, 2, 3, 4, 5)
			v := r.Store.View()
			for _, id := range ids {
				if e := r.Execution(id); e.Session != "" {
					h := v.Hold(e)
					if (h == nil) != (c.needs == nil) {
						t.Errorf("hold is %+v", h)
					}
					if h == nil {
						h = &state.Hold{}
					}
					got = append(got, h.GPUs)
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// Resources stay in use until the process exits, and a fractional GPU leaves whole GPUs free.
func TestResourcesAreReleased(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenWithResources("S1", rig.Amounts(t, "gpu=1"), state.Amounts{"gpu": state.AmountUnit})
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	ids := r.CallWithInts(root, 1, 1, 2)
	r.OK(rig.ReportValue("S1", ids[0], "1"))
	if got := r.AssignedIndexes(ids); len(got) != 1 {
		t.Errorf("started %v although the first call's process is alive", got)
	}
	r.Soft.Holds = func(_, id string) bool { return id != ids[0] }
	r.Step()
	if got := r.AssignedIndexes(ids); len(got) != 2 {
		t.Errorf("started %v after the first call's process exited", got)
	}
	// Another node takes the work that does not fit on this one.
	more := r.CallWithInts(root, 10, 3)
	if len(r.AssignedIndexes(more)) != 0 {
		t.Error("a third call started on one GPU")
	}
	r.OpenWithResources("S2", rig.Amounts(t, "gpu=1"), state.Amounts{"gpu": state.AmountUnit})
	r.Step()
	if e := r.Execution(more[0]); e.Session != "S2" {
		t.Errorf("the third call is assigned to %q", e.Session)
	}
}

func TestParseResources(t *testing.T) {
	t.Parallel()
	got := rig.Amounts(t, "memory=64G", "gpu=2", " licence=0 ")
	if diff := cmp.Diff(state.Amounts{"memory": 64 << 30 * state.AmountUnit, "gpu": 2 * state.AmountUnit, "licence": 0}, got); diff != "" {
		t.Error(diff)
	}
	for _, size := range []string{"1536M", "1536MB", "1536MiB", "1.5G", "1.5g"} {
		if got := rig.Amounts(t, "memory="+size)["memory"]; got != 1536<<20*state.AmountUnit {
			t.Errorf("memory=%s parsed as %d", size, got)
		}
	}
	for _, item := range []string{"", "gpu", "gpu=", "gpu=-1", "gpu=0.5", "gpu=2G", "a b=1", "memory=lots", "memory=9999999T", "memory=1GG", "licence=99999999999999999"} {
		if a, err := query.ParseResources([]string{item}); err == nil {
			t.Errorf("%q parsed as %v", item, a)
		}
	}
	for want, a := range map[string][2]any{"gpu=0.5": {"gpu", 500}, "memory=64G": {"memory", 64 << 30 * state.AmountUnit}, "memory=1.5G": {"memory", 3 << 29 * state.AmountUnit}, "memory=12": {"memory", 12 * state.AmountUnit}} {
		if got := query.FormatAmount(a[0].(string), int64(a[1].(int))); got != want {
			t.Errorf("%s is formatted as %s", want, got)
		}
	}
}
