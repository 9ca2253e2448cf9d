package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestSetSchedule(t *testing.T) {
	t.Parallel()
	plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *"}
	r, w := newScheduleRig(t, plan)
	set := func(want, id, name string, p state.Plan) *state.Schedule {
		t.Helper()
		if got := r.ok(&SetSchedule{RequestID: id, Workspace: w, Name: name, Plan: p}).ScheduleChange; got != want {
			t.Errorf("setting %+v: %s, want %s", p, got, want)
		}
		return r.store.View().Schedule(w, name)
	}
	explicit, labeled := plan, plan
	explicit.Zone, explicit.Overlap, labeled.Labels = "UTC", state.OverlapSkip, state.Labels{"a": "b"}
	if before := r.store.View().Schedule(w, "s"); set("unchanged", "", "s", explicit) != before {
		t.Error("an unchanged schedule was written")
	}
	r.now += 10 * minute // the request is decided before the timer fires
	id := ulidAt(r.now)
	set("updated", id, "s", labeled)
	r.wantOutcomes(w, "12:10 run")
	r.ok(&PauseSchedule{Workspace: w, Name: "s"})
	set("updated", "", "s", plan)
	if s := set("updated", id, "s", labeled); !s.Paused || len(s.Plan.Labels) > 0 { // a late duplicate
		t.Errorf("schedule = %+v, want it paused and without labels", s)
	}
	set("created", "", "other", plan)
	r.declare(w, "[a=13]", state.Plan{})
	for _, name := range []string{"m/flow:a", "m/flow:b", "a b"} {
		r.refused(CodeBadRequest, &SetSchedule{Workspace: w, Name: name, Plan: plan})
	}
	r.refused(CodeBadRequest, &SetSchedule{Workspace: w, Name: "s", Plan: state.Plan{Module: "m", Target: "flow", Cron: "often"}})
}

// Blocked schedules, more than a batch checks, do not keep another from starting its queued run.
func TestManyWaitingSchedulesTakeTurns(t *testing.T) {
	t.Parallel()
	plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *", Overlap: state.OverlapQueue}
	r, w := newScheduleRig(t, plan)
	r.advanceTo("12:10:00")
	for i := range 2 * maxWaitingChecks {
		r.ok(&SetSchedule{Workspace: w, Name: fmt.Sprint("a", i), Plan: plan})
	}
	r.advanceTo("12:20:00")
	r.advanceTo("12:30:00")
	r.soft.Holds = func(_, _ string) bool { return false }
	r.ok(reportValue("S1", r.latestRoot(w), "1"))
	for range 2 {
		if r.last.RecheckAt == 0 {
			t.Fatal("no batch is requested for the unchecked schedules")
		}
		r.now = r.last.RecheckAt
		r.step()
	}
	r.wantOutcomes(w, "12:10 run, 12:20 run, 12:30 waits")
}

func TestSetScheduleFollowsParameterNames(t *testing.T) {
	t.Parallel()
	for signature, want := range map[string]string{
		"payer payee":       "1 2",
		"payee payer":       "2 1",
		"note? payer payee": `{"type":"default"} 1 2`,
		"payer payee note?": "1 2",
		"payer fee payee":   "missed, because flow now requires the argument fee: give it a default, or set the schedule again",
		"payer recipient":   "missed, because flow no longer has the parameter payee: restore it, or set the schedule again",
	} {
		plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *"}
		r, w := newScheduleRig(t, plan)
		r.registerParameters(w, "payer fee? payee")
		plan.Arguments = []state.Value{{Data: []byte("1")}, defaultArgument, {Data: []byte("2")}}
		r.ok(&SetSchedule{Workspace: w, Name: "s", Plan: plan})
		r.now += 10 * minute
		r.registerParameters(w, signature) // the timer fires in the same batch
		s := r.store.View().Schedule(w, "s")
		got := s.Reason + s.History[0].Skipped
		for _, run := range s.Runs {
			for _, a := range r.store.View().Step(state.StepID{Run: run, Number: 1}).Arguments {
				got += " " + string(a.Data)
			}
		}
		if got = strings.TrimSpace(got); got != want {
			t.Errorf("with the parameters %s: got %s, want %s", signature, got, want)
		}
	}
}

// registerParameters registers m/flow with parameters, whose names are separated by spaces. Those
// that end with ? have a default.
func (r *rig) registerParameters(workspace, names string) {
	r.Helper()
	definition := `{"parameters":[{"name":"` + strings.ReplaceAll(names, " ", `"},{"name":"`) + `"}]}`
	definition = strings.ReplaceAll(definition, `?"`, `","default":"null"`)
	r.ok(&RegisterManifests{Workspace: workspace, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Definition: []byte(definition)}}}}})
}

func TestAlertsReportArgumentsThatDoNotFit(t *testing.T) {
	t.Parallel()
	for remind, want := range map[int64]string{0: "[0 0 0 0 0]", 30 * minute: "[0 3 1]"} {
		plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *", Arguments: []state.Value{{Data: []byte("1")}}}
		r, w := newScheduleRig(t, plan)
		r.ok(&PutAlert{Name: "a", On: []string{AlertFailed, AlertMissed}, To: []byte("x"), Remind: remind})
		r.registerParameters(w, "payee")
		r.ok(&SetSchedule{Workspace: w, Name: "s", Plan: plan})
		r.registerParameters(w, "recipient")
		var repeats []int
		for n := range 10 {
			if n == 5 {
				r.registerParameters(w, "payee")
			}
			r.now = r.store.View().Schedule(w, "s").Due
			r.step()
			for _, e := range r.sentEvents(alertBatchWindow) {
				if repeats = append(repeats, e.Repeats); e.Kind != AlertMissed || !strings.Contains(e.Text, "no longer has the parameter payee") {
					t.Errorf("unexpected event %+v", e)
				}
			}
		}
		if s := r.store.View().Schedule(w, "s"); fmt.Sprint(repeats) != want || s.History[5].Run == "" {
			t.Errorf("remind %d: repeats %v, want %s; history %+v", remind, repeats, want, s.History)
		}
	}
}
