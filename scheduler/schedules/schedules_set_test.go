package schedules_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

func TestSetSchedule(t *testing.T) {
	t.Parallel()
	plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *"}
	r, w := rig.NewScheduleRig(t, plan)
	set := func(want, id, name string, p state.Plan) *state.Schedule {
		t.Helper()
		if got := r.OK(&schedules.SetSchedule{RequestID: id, Workspace: w, Name: name, Plan: p}).ScheduleChange; got != want {
			t.Errorf("setting %+v: %s, want %s", p, got, want)
		}
		return r.Store.View().Schedule(w, name)
	}
	explicit, labeled := plan, plan
	explicit.Zone, explicit.Overlap, labeled.Labels = "UTC", state.OverlapSkip, state.Labels{"a": "b"}
	if before := r.Store.View().Schedule(w, "s"); set("unchanged", "", "s", explicit) != before {
		t.Error("an unchanged schedule was written")
	}
	r.Now += 10 * rig.Minute // the request is decided before the timer fires
	id := rig.ULIDAt(r.Now)
	set("updated", id, "s", labeled)
	r.WantOutcomes(w, "12:10 run")
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s"})
	set("updated", "", "s", plan)
	if s := set("updated", id, "s", labeled); !s.Paused || len(s.Plan.Labels) > 0 { // a late duplicate
		t.Errorf("schedule = %+v, want it paused and without labels", s)
	}
	set("created", "", "other", plan)
	declare(r, w, "[a=13]", state.Plan{})
	for _, name := range []string{"m/flow:a", "m/flow:b", "a b"} {
		r.Refused(core.CodeBadRequest, &schedules.SetSchedule{Workspace: w, Name: name, Plan: plan})
	}
	r.Refused(core.CodeBadRequest, &schedules.SetSchedule{Workspace: w, Name: "s", Plan: state.Plan{Module: "m", Target: "flow", Cron: "often"}})
}

// Blocked schedules, more than a batch checks, do not keep another from starting its queued run.
func TestManyWaitingSchedulesTakeTurns(t *testing.T) {
	t.Parallel()
	plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *", Overlap: state.OverlapQueue}
	r, w := rig.NewScheduleRig(t, plan)
	r.AdvanceTo("12:10:00")
	for i := range 2 * schedules.MaxWaitingChecks {
		r.OK(&schedules.SetSchedule{Workspace: w, Name: fmt.Sprint("a", i), Plan: plan})
	}
	r.AdvanceTo("12:20:00")
	r.AdvanceTo("12:30:00")
	r.Soft.Holds = func(_, _ string) bool { return false }
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	for range 2 {
		if r.Last.RecheckAt == 0 {
			t.Fatal("no batch is requested for the unchecked schedules")
		}
		r.Now = r.Last.RecheckAt
		r.Step()
	}
	r.WantOutcomes(w, "12:10 run, 12:20 run, 12:30 waits")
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
		r, w := rig.NewScheduleRig(t, plan)
		registerParameters(r, w, "payer fee? payee")
		plan.Arguments = []state.Value{{Data: []byte("1")}, query.DefaultArgument, {Data: []byte("2")}}
		r.OK(&schedules.SetSchedule{Workspace: w, Name: "s", Plan: plan})
		r.Now += 10 * rig.Minute
		registerParameters(r, w, signature) // the timer fires in the same batch
		s := r.Store.View().Schedule(w, "s")
		got := s.Reason + s.History[0].Skipped
		for _, run := range s.Runs {
			for _, a := range r.Store.View().Step(state.StepID{Run: run, Number: 1}).Arguments {
				got += " " + string(a.Data)
			}
		}
		if got = strings.TrimSpace(got); got != want {
			t.Errorf("with the parameters %s: got %s, want %s", signature, got, want)
		}
	}
}

func TestCreatedScheduleStopsAtReplacedParameter(t *testing.T) {
	t.Parallel()
	for signature, want := range map[string]int{"note? payee": 1, "recipient": 0} {
		plan := state.Plan{Module: "m", Target: "flow", Cron: "@yearly"}
		r, w := rig.NewScheduleRig(t, plan)
		registerParameters(r, w, "payee")
		plan.Cron, plan.Arguments = "*/10 * * * *", []state.Value{{Data: []byte("1")}}
		r.OK(&schedules.PutSchedule{Workspace: w, Name: "created", Plan: plan, Create: true})
		registerParameters(r, w, signature)
		r.AdvanceTo("12:10:00")
		if got := len(r.Store.View().Schedule(w, "created").Runs); got != want {
			t.Errorf("with the parameters %s, it has started %d runs, want %d", signature, got, want)
		}
	}
}

// registerParameters registers m/flow with parameters, whose names are separated by spaces. Those
// that end with ? have a default.
func registerParameters(r *rig.Rig, workspace, names string) {
	r.Helper()
	definition := `{"parameters":[{"name":"` + strings.ReplaceAll(names, " ", `"},{"name":"`) + `"}]}`
	definition = strings.ReplaceAll(definition, `?"`, `","default":"null"`)
	r.OK(&deployments.RegisterManifests{Workspace: workspace, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte(definition)}}}}})
}

func TestAlertsReportArgumentsThatDoNotFit(t *testing.T) {
	t.Parallel()
	for remind, want := range map[int64]string{0: "[0 0 0 0 0]", 30 * rig.Minute: "[0 3 1]"} {
		plan := state.Plan{Module: "m", Target: "flow", Cron: "*/10 * * * *", Arguments: []state.Value{{Data: []byte("1")}}}
		r, w := rig.NewScheduleRig(t, plan)
		r.OK(&alerts.PutAlert{Name: "a", On: []string{alerts.AlertFailed, alerts.AlertMissed}, To: []byte("x"), Remind: remind})
		registerParameters(r, w, "payee")
		r.OK(&schedules.SetSchedule{Workspace: w, Name: "s", Plan: plan})
		registerParameters(r, w, "recipient")
		var repeats []int
		for n := range 10 {
			if n == 5 {
				registerParameters(r, w, "payee")
			}
			r.Now = r.Store.View().Schedule(w, "s").Due
			r.Step()
			for _, e := range r.SentEvents(alerts.AlertBatchWindow) {
				if repeats = append(repeats, e.Repeats); e.Kind != alerts.AlertMissed || !strings.Contains(e.Text, "no longer has the parameter payee") {
					t.Errorf("unexpected event %+v", e)
				}
			}
		}
		if s := r.Store.View().Schedule(w, "s"); fmt.Sprint(repeats) != want || s.History[5].Run == "" {
			t.Errorf("remind %d: repeats %v, want %s; history %+v", remind, repeats, want, s.History)
		}
	}
}
