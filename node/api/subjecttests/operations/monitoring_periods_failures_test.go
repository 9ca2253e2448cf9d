package operations

import (
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// startPeriod starts a run, as a trigger or a backfill does.
type startPeriod struct {
	core.SubmitRun
	schedule *state.Schedule
	period   state.RunPeriod
}

func (r *startPeriod) Decide(d *core.Decision) (core.Response, error) {
	run, err := r.StartPeriod(d, r.schedule, &r.period, "")
	return core.NewResponse(core.ExecutionResponse{RunID: run}), err
}

// commitPeriods upgrades the session s1, and raises the schema number with a request about a schedule.
func commitPeriods(m *apitest.MemoryNode, workspace, schedule string) {
	session := *m.Store.View().Session("s1")
	session.Schema = state.Supported.MaxSchema()
	m.PutRow(&session)
	m.Must(&membership.RecordMember{ID: session.Node, Name: session.NodeName, Schema: session.Schema})
	m.Must(&schedules.DismissMissing{Workspace: workspace, Name: schedule})
}

func TestOnlyTheSamePeriodResolvesAFailure(t *testing.T) {
	date := func(day int, isString bool) []state.Value {
		format := `{"type":"date","value":"2026-01-0%d"}`
		if isString {
			format = `"2026-01-0%d"`
		}
		return []state.Value{{Data: fmt.Appendf(nil, format, day)}}
	}
	for name, prepare := range map[string]func(r *startPeriod, day int, isFix bool){
		"schedule and its backfill": func(r *startPeriod, day int, isFix bool) {
			r.At = int64(day) * core.DayMillis
			r.schedule = &state.Schedule{Name: "s"}
			if isFix {
				r.schedule.Name = "fix"
				r.Labels = state.Labels{state.BackfillLabel: "s"}
			}
		},
		"backfills of a schedule": func(r *startPeriod, day int, _ bool) {
			r.At = int64(day) * core.DayMillis
			r.schedule = &state.Schedule{Name: "fix"}
			r.Labels = state.Labels{state.BackfillLabel: "s"}
		},
		"date and its string": func(r *startPeriod, day int, isFix bool) { r.Arguments = date(day, isFix) },
		"trigger with arguments": func(r *startPeriod, day int, _ bool) {
			r.Arguments = date(day, false)
			r.Labels = state.Labels{"trigger": "finished"}
			r.period.Key = &state.PeriodKey{Arguments: fmt.Sprintf(`{"day":%d}`, day)}
		},
		"trigger without arguments": func(r *startPeriod, day int, _ bool) {
			r.Labels = state.Labels{"trigger": "finished"}
			r.period.Key = &state.PeriodKey{Time: int64(day) * core.DayMillis}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withJobQueue(t, func(t *testing.T, q *jobQueue) {
				plan := state.Plan{Module: "m", Target: "mail", Cron: "@yearly"}
				q.Must(&schedules.PutSchedule{Workspace: q.w, Name: "s", Create: true, Plan: plan})
				commitPeriods(q.MemoryNode, q.w, "s")
				run := func(day int, isFix bool, result state.Result, wantOpen int) {
					t.Helper()
					time.Sleep(time.Millisecond)
					r := &startPeriod{SubmitRun: core.SubmitRun{Workspace: q.w, Module: "m", Target: "mail"}}
					prepare(r, day, isFix)
					root := q.Must(r).IDs().RunID + ":1:1"
					q.Must(&schedules.ReadTime{Session: "s1", Execution: root})
					q.Finish("s1", root, result)
					if got := q.failures().Total; got != wantOpen {
						t.Fatalf("%d failures are open after day %d, want %d", got, day, wantOpen)
					}
				}
				run(1, false, raised("ValueError", "load()", 1), 1)
				run(2, false, returned, 1)
				run(3, true, returned, 1)
				run(1, true, returned, 0)
			})
		})
	}
}
