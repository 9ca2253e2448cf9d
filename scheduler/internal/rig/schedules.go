package rig

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

const Minute = 60 * 1000

// NewScheduleRig returns a rig with a schedule named s in a workspace with one agent. Its log time
// starts at 12:00 UTC.
func NewScheduleRig(t *testing.T, plan state.Plan) (*Rig, string) {
	r := New(t)
	r.Now = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC).UnixMilli()
	w := r.Workspace()
	r.Session("S1", 8)
	plan.Module, plan.Target = "m", "flow"
	r.OK(&schedules.PutSchedule{RequestID: ULIDAt(r.Now), Workspace: w, Name: "s", Create: true, Plan: plan})
	return r, w
}

// AdvanceTo advances to a time of day, on this or a later day, and runs the scheduler until it is
// idle.
func (r *Rig) AdvanceTo(clock string) {
	r.Helper()
	day, clock, found := strings.Cut(clock, " ")
	if !found {
		day, clock = "1", day
	}
	parsed, err := time.Parse("2006-1-2 15:04:05", "2026-1-"+day+" "+clock)
	if err != nil {
		r.Fatal(err)
	}
	r.Now = parsed.UnixMilli()
	r.Drain()
}

// outcomeHistory returns the outcomes of the schedule's due times.
func (r *Rig) outcomeHistory(workspace string) string {
	var out []string
	clock := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04") }
	s := r.Store.View().Schedule(workspace, "s")
	for _, o := range s.History {
		text := clock(o.At)
		if o.Before > 0 {
			text += "-" + clock(o.Before)
		}
		if o.Run != "" {
			run := r.Store.View().Run(o.Run)
			if run.ScheduledAt != o.At || run.Schedule != "s" || run.Zone != s.Plan.Zone {
				r.Errorf("the run for %s is %+v", text, run)
			}
			text += " run"
		} else {
			text += " " + o.Skipped
		}
		out = append(out, text)
	}
	for _, at := range s.Waiting {
		out = append(out, clock(at)+" waits")
	}
	return strings.Join(out, ", ")
}

// LatestRoot returns the root of the schedule's most recent run.
func (r *Rig) LatestRoot(workspace string) string {
	r.Helper()
	runs := r.Store.View().Schedule(workspace, "s").Runs
	if len(runs) == 0 {
		r.Fatal("the schedule has no runs")
	}
	return runs[len(runs)-1] + ":1:1"
}

func (r *Rig) WantOutcomes(workspace, want string) {
	r.Helper()
	if got := r.outcomeHistory(workspace); got != want {
		r.Errorf("outcomes are %q, want %q", got, want)
	}
}

// RegisterModule registers a node's copy of module m: its version and the schedule of its workflow
// "flow".
func (r *Rig) RegisterModule(session, version, cron string) {
	r.Helper()
	flow := core.WorkflowDefinition{Name: "flow", Definition: []byte(fmt.Sprintf(`{"instruction":%q}`, version))}
	if cron != "" {
		flow.Schedule = &state.Plan{Cron: cron}
	}
	r.OK(&deployments.RegisterManifests{Session: session, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{flow}}}})
}

// BackfillPlan returns a backfill of the values 0 to 4, of which two may run concurrently.
func BackfillPlan(change func(*state.Plan)) state.Plan {
	p := state.Plan{Arguments: []state.Value{{Data: []byte("0")}}, Each: &state.Backfill{Name: "n", Values: []string{"0", "1", "2", "3", "4"}, AtMost: 2}}
	if change != nil {
		change(&p)
	}
	return p
}

// WantDays checks a schedule's past outcomes, waiting due times and next due time, as days of the
// month.
func (r *Rig) WantDays(workspace, name, want string) {
	r.Helper()
	day := func(at int64) string { return time.UnixMilli(at).UTC().Format("2") }
	s := r.Store.View().Schedule(workspace, name)
	var got []string
	for _, o := range s.History {
		got = append(got, strings.TrimSpace(day(o.At)+" "+o.Skipped))
	}
	for _, at := range s.Waiting {
		got = append(got, day(at)+" waiting")
	}
	if s.Due > 0 {
		got = append(got, "next "+day(s.Due))
	}
	if strings.Join(got, ", ") != want {
		r.Errorf("%v, want %s", got, want)
	}
}

// RewindClock rewinds the rig's log time and returns the number of entries that the rewind took.
func (r *Rig) RewindClock(delta int64) (entries int) {
	r.Helper()
	for to := r.Now - delta; ; {
		entries++
		scratch := r.Store.Scratch()
		done, err := scheduler.Rewind(scratch, r.Now, to, rand.New(rand.NewPCG(1, 2)))
		if err != nil {
			r.Fatal(err)
		}
		if done {
			r.Now = to
		}
		data, err := scratch.Entry(r.Now).Encode()
		if err == nil {
			err = r.Store.Apply(data)
		}
		if err != nil {
			r.Fatal(err)
		}
		if done {
			return entries
		}
	}
}

const Hour = 60 * 60 * 1000

// AdvanceMinutes lets n minutes pass, and drains the scheduler after each.
func (r *Rig) AdvanceMinutes(n int) {
	for range n {
		r.Now += Minute
		r.Drain()
	}
}

// ReadTime reports that an execution has read its scheduled time.
func (r *Rig) ReadTime(execution string) {
	r.Helper()
	r.OK(&schedules.ReadTime{Session: "S1", Execution: execution})
}

// BackfillTime backfills one time of the schedule s, and returns the root execution.
func (r *Rig) BackfillTime(workspace string, at int64) string {
	r.Helper()
	value := strconv.FormatInt(at, 10)
	each := &state.Backfill{Schedule: "s", Values: []string{value}, AtMost: 1}
	plan := state.Plan{Module: "m", Target: "flow", Each: each}
	r.OK(&schedules.PutSchedule{Workspace: workspace, Name: "b" + value, Create: true, Plan: plan})
	r.Drain()
	return r.Store.View().Schedule(workspace, "b"+value).Runs[0] + ":1:1"
}
