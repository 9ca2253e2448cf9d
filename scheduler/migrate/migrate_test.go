package migrate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// migrate converts the data, and checks that the next leader finds nothing left to do.
func migrate(r *rig.Rig) (entries int) {
	r.Helper()
	entries = r.Migrate()
	r.Now++
	if again := r.Migrate(); again > 0 {
		r.Errorf("a second migration has written %d entries", again)
	}
	return entries
}

func TestBaselineIsCommittedAlthoughAnOlderNodeIsOff(t *testing.T) {
	t.Parallel()
	for stored := range state.Baseline + 1 {
		r := rig.New(t)
		r.Write(&state.Member{ID: "off", Name: "off", Schema: stored})
		if stored > 1 {
			r.Write(&state.Setting{Name: state.SettingSchema, Value: int64(stored), Release: state.BaselineRelease})
		}
		entries := migrate(r)
		v := r.Store.View()
		if v.StoredSchema() != state.Baseline || v.SchemaRelease() != state.BaselineRelease {
			t.Errorf("schema %d became %d of release %q", stored, v.StoredSchema(), v.SchemaRelease())
		}
		if stored == state.Baseline && entries > 0 {
			t.Error("current data was changed")
		}
	}
}

func TestDowngradeToThePreviousReleaseStaysPossible(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Write(&state.Setting{Name: state.SettingSchema, Value: state.Baseline - 2})
	r.Write(&state.Setting{Name: state.SettingPreviousSchema, Value: state.Baseline - 1})
	r.Write(&state.Member{ID: "a", Name: "a", Version: "old", Schema: state.Baseline})
	migrate(r)
	r.OK(&membership.RecordMember{ID: "a", Name: "a", Version: "new", Schema: state.Baseline + 1})
	if got := r.Store.View().Downgrade(); !got.Possible || got.Release != state.BaselineRelease {
		t.Errorf("got %+v", got)
	}
}

func TestUpgradeToLayoutsIsRecorded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		member state.Member
		want   int64
	}{
		"without layouts":  {state.Member{Schema: 3, JoinedAt: 1, SchemaAt: 2}, rig.Start},
		"removed":          {state.Member{Schema: 3, Removed: true}, 0},
		"upgraded to them": {state.Member{Schema: 4, JoinedAt: 1, SchemaAt: 2}, 2},
		"began with them":  {state.Member{Schema: 4, JoinedAt: 1, SchemaAt: 1}, 0},
		"already recorded": {state.Member{Schema: 6, JoinedAt: 1, SchemaAt: 3, Schema4At: 2}, 2},
	} {
		r := rig.New(t)
		c.member.ID = "a"
		r.Write(&c.member)
		migrate(r)
		r.Step(&membership.RecordMember{ID: "a", Name: "a", Schema: state.Baseline})
		if got := r.Store.View().Member("a").Schema4At; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestStepsFromBeforeLayoutsKeepTheirKeys(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Write(&state.Member{ID: "off", Name: "off", Schema: 3})
	before := r.StartRoot()
	r.Now++
	migrate(r)
	after := r.OK(rig.SubmitRun(r.Execution(before).Workspace, r.Now)).ExecutionID
	r.FailAll(before, after)
	for id, want := range map[string]bool{before: false, after: true} {
		step := r.Execution(id).ID().StepID()
		e := r.Execution(r.OK(r.Rerun(step.String())).ExecutionID)
		if v := r.Store.View(); query.WritesLayouts(v, v.Step(step), e) != want {
			t.Errorf("the rerun of %s writes layouts: %v", id, !want)
		}
		r.Now++
	}
}

func TestCronExpressionsKeepTheirDays(t *testing.T) {
	t.Parallel()
	const stored = "0 6 1,* * 1"
	for _, c := range []struct {
		schemas []int
		want    string
	}{
		{[]int{1, 1}, "0 6 * * 1"},
		{[]int{1, 2}, stored},
		{[]int{state.Baseline}, stored},
		{nil, stored},
	} {
		r := rig.New(t)
		for i, schema := range c.schemas {
			r.Write(&state.Member{ID: fmt.Sprint(i), Schema: schema})
		}
		r.Write(&state.Schedule{Workspace: "w", Name: "s", Plan: state.Plan{Cron: stored}})
		migrate(r)
		if got := r.Store.View().Schedule("w", "s").Plan.Cron; got != c.want {
			t.Errorf("members %v: got %q, want %q", c.schemas, got, c.want)
		}
	}
}

func TestFullDeploymentRowIsSplit(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	const count = 100
	row := &state.Deployment{Workspace: "w", Name: "shop", FailedAt: map[string]int64{"shop@1": 7}}
	environment := []byte(strings.Repeat("x", state.MaxEntry/(count+5)))
	for n := 1; n <= count; n++ {
		version := state.DeployedVersion{Number: n, Code: fmt.Sprint("shop@", n), Environment: environment}
		row.Versions = append(row.Versions, version)
	}
	r.Write(row)
	if entries := migrate(r); entries < 2 {
		t.Errorf("the versions were moved in %d entries", entries)
	}
	v := r.Store.View()
	split := v.Deployment("w", "shop")
	if len(split.Versions) != 1 || split.Current().Number != count {
		t.Errorf("the row has %d versions", len(split.Versions))
	}
	if got := len(slices.Collect(v.Versions(split))); got != count {
		t.Errorf("%d of %d versions remain", got, count)
	}
	if got := v.OldVersion(split, 1).FailedAt; got != 7 {
		t.Errorf("version 1 has failed at %d", got)
	}
}
