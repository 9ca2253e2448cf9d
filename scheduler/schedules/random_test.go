package schedules_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// simSchedule is a schedule in a random history, with its own model of the expected state.
type simSchedule struct {
	*rig.Rig
	workspace, name string
	firstDue        int64 // its first due time
	lastSeen        state.Outcome
	outcomes        map[int64]string // by due time
	runs            []string         // runs that were alive at the last check
	held            map[string]bool  // executions whose processes are alive
}

// Whatever happens, each due time has exactly one outcome: a run, or a reason why there is none.
// Runs do not overlap unless the schedule allows it.
func TestScheduleHistories(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	faulttest.NoRetry(t)
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { scheduleHistory(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func scheduleHistory(t *testing.T, rng *rand.Rand) {
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 1000)
	held := map[string]bool{}
	r.Soft.Holds = func(_, execution string) bool { return held[execution] }
	var all []*simSchedule
	for _, name := range []string{"a", "b", "c"} {
		plan := state.Plan{Module: "m", Target: "flow", Cron: pick("*/20 * * * *", "30 2 * * *", "0 */3 * * *"), Zone: pick("", "Europe/Berlin"), Overlap: pick("skip", "queue", "cancel", "allow"),
			CatchUp: []int64{0, rig.Hour, 6 * rig.Hour, state.CatchUpAll}[rng.IntN(4)], Jitter: []int64{0, 0, 10 * rig.Minute}[rng.IntN(3)]}
		r.OK(&schedules.PutSchedule{Workspace: w, Name: name, Create: true, Plan: plan})
		all = append(all, &simSchedule{Rig: r, workspace: w, name: name, firstDue: r.Store.View().Schedule(w, name).Due, outcomes: map[int64]string{}, held: held})
	}
	observe := func() {
		for e := range r.Store.View().Assigned("S1") {
			held[e.ID().String()] = true
		}
		for _, s := range all {
			s.recordOutcomes()
		}
	}
	for range 60 {
		r.Now += []int64{1000, 20_000, rig.Minute, 10 * rig.Minute, 10 * rig.Minute, 20 * rig.Minute, rig.Hour, 9 * rig.Hour}[rng.IntN(8)]
		switch s := all[rng.IntN(len(all))]; rng.IntN(12) {
		case 0:
			r.Step(&schedules.PauseSchedule{Workspace: w, Name: s.name})
		case 1, 2:
			r.Step(&schedules.PauseSchedule{Workspace: w, Name: s.name, Resume: true})
		case 3: // the leader dies before its entry is committed
			scheduler.Step(r.Store.Scratch(), core.Input{Now: r.Now, Random: rng, Soft: r.Soft})
		case 4, 5, 6, 7:
			s.completeRuns(rng.IntN(3) > 0)
		default:
			r.Step()
		}
		observe()
	}
	for range 2000 {
		pending := false
		for _, s := range all {
			r.Step(&schedules.PauseSchedule{Workspace: w, Name: s.name, Resume: true})
			s.completeRuns(true)
			observe()
			row := r.Store.View().Schedule(w, s.name)
			pending = pending || len(row.Waiting) > 0 || row.Due+row.Delay() <= r.Now
		}
		if !pending {
			break
		}
	}
	for _, s := range all {
		s.checkComplete()
	}
}

// completeRuns completes the schedule's runs. Unless exited is set, their processes stay alive.
func (s *simSchedule) completeRuns(exited bool) {
	for _, run := range s.Store.View().Schedule(s.workspace, s.name).Runs {
		id := run + ":1:1"
		if e := s.Execution(id); e.Result == nil && e.Session != "" {
			s.OK(rig.ReportValue("S1", id, "1"))
		}
		if exited {
			delete(s.held, id)
		}
	}
	s.Step()
}

// recordOutcomes records the schedule's new outcomes.
func (s *simSchedule) recordOutcomes() {
	s.Helper()
	row := s.Store.View().Schedule(s.workspace, s.name)
	from := slices.Index(row.History, s.lastSeen) + 1
	if from == 0 && s.lastSeen != (state.Outcome{}) {
		s.Fatalf("%s: more new outcomes than the schedule retains: %+v", s.name, row.History)
	}
	table, err := schedules.BuildTimetable(row.Plan, nil)
	if err != nil {
		s.Fatal(err)
	}
	for _, o := range row.History[from:] {
		s.lastSeen = o
		for at := o.At; at == o.At || at < o.Before; at = table.Next(at) {
			if previous, duplicate := s.outcomes[at]; duplicate || table.Next(at-1) != at {
				s.Fatalf("%s: due time %d has outcome %+v, previously %s", s.name, at, o, previous)
			}
			s.outcomes[at] = o.Run + o.Skipped
		}
		if o.Run != "" && row.Plan.Overlap != state.OverlapAllow {
			s.checkNoOverlap(row, o.Run)
		}
	}
}

// checkNoOverlap checks that no other run was unfinished or had a live process when run started.
func (s *simSchedule) checkNoOverlap(row *state.Schedule, run string) {
	s.Helper()
	s.runs = slices.DeleteFunc(s.runs, func(other string) bool { return !s.held[other+":1:1"] && s.Result(other+":1:1") != "none" })
	if len(s.runs) > 0 {
		s.Fatalf("%s (%s): run %s started while %v was alive", s.name, row.Plan.Overlap, run, s.runs)
	}
	s.runs = append(s.runs, run)
}

// checkComplete checks that every due time has an outcome, and that there are no other runs.
func (s *simSchedule) checkComplete() {
	row := s.Store.View().Schedule(s.workspace, s.name)
	table, err := schedules.BuildTimetable(row.Plan, nil)
	if err != nil {
		s.Fatal(err)
	}
	runs := 0
	for at := s.firstDue; at < row.Due; at = table.Next(at) {
		outcome, decided := s.outcomes[at]
		if !decided {
			s.Fatalf("%s: due time %d has no outcome: %+v", s.name, at, row)
		}
		if run := s.Store.View().Run(outcome); run != nil {
			runs++
			if run.ScheduledAt != at {
				s.Errorf("the run for %d is %+v", at, run)
			}
		}
	}
	for run := range s.Store.View().RunsByWorkspace(s.workspace, 0, "") {
		if run.Schedule == s.name {
			runs--
		}
	}
	if runs != 0 || len(row.Waiting) > 0 || row.Due+row.Delay() <= s.Now {
		s.Errorf("%s: %d runs missing, final state %+v", s.name, runs, row)
	}
}
