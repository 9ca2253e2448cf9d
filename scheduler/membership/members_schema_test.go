package membership_test

import (
	"math/rand/v2"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

func TestUpgradeToSchema4IsRemembered(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		schemas []int
		want    int64 // the position of the upgrade in schemas, counted from 1
	}{
		{[]int{5}, 0}, {[]int{4, 5}, 0}, {[]int{4, 5, 4}, 0}, {[]int{4, 5, 4, 5}, 0},
		{[]int{3, 4}, 2}, {[]int{3, 5}, 2}, {[]int{3, 4, 5}, 2}, {[]int{3, 5, 4}, 2}, {[]int{3, 5, 3, 5}, 4},
	} {
		scratch := state.New().Scratch()
		for i, schema := range c.schemas {
			scheduler.Step(scratch, core.Input{Now: int64(i + 1), Random: rand.New(rand.NewPCG(1, 2)), Requests: []core.Request{&membership.RecordMember{ID: "n", Name: "n", Schema: schema}}})
		}
		if got := scratch.View().Member("n").UpgradedToSchema4At(); got != c.want {
			t.Errorf("%v: got %d, want %d", c.schemas, got, c.want)
		}
	}
}

func TestVersionsInRefusalsAreCorrected(t *testing.T) {
	t.Parallel()
	scratch := state.New().Scratch()
	scheduler.Step(scratch, core.Input{Now: 1, Random: rand.New(rand.NewPCG(1, 2)), Requests: []core.Request{
		&membership.RecordMember{ID: "1", Name: "n1", Version: "0.1.0", Schema: 3}, &membership.RecordMember{ID: "2", Name: "an1", Version: "0.1.0", Schema: 2}}})
	got := core.WithActualVersions(scratch.View(), &core.Error{Message: "older: n1 (0.1.0), an1 (0.1.0)"}).Message
	if want := "older: n1 (0.2.0), an1 (0.1.0)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
