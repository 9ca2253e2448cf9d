package schedules_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// newTimedRig returns a rig whose first run, of 12:01, is in progress.
func newTimedRig(t *testing.T, on ...string) (r *rig.Rig, workspace string) {
	r, workspace = rig.NewScheduleRig(t, state.Plan{Cron: "* * * * *"})
	r.OK(&schedules.DismissMissing{Workspace: workspace, Name: "s"}) // raises the schema number
	if len(on) > 0 {
		r.OK(&alerts.PutAlert{Name: "a", On: on, To: []byte("x")})
	}
	r.AdvanceMinutes(1)
	return r, workspace
}

func minuteOfNoon(n int) int64 { return time.Date(2026, 1, 1, 12, n, 0, 0, time.UTC).UnixMilli() }

// wantGaps compares the minutes of the gaps. Dismissed ones are in parentheses.
func wantGaps(r *rig.Rig, workspace, want string) {
	r.Helper()
	v := r.Store.View()
	s := v.Schedule(workspace, "s")
	var gaps []string
	for _, gap := range s.Gaps {
		var minutes []string
		for at := range schedules.GapTimes(v, s, gap) {
			minutes = append(minutes, time.UnixMilli(at).UTC().Format("4"))
		}
		slices.Reverse(minutes)
		text := strings.Join(minutes, " ")
		if gap.IsDismissed {
			text = "(" + text + ")"
		}
		gaps = append(gaps, text)
	}
	if got := strings.Join(gaps, ", "); got != want {
		r.Errorf("the gaps are %q, want %q", got, want)
	}
}

func TestGapsOfSkippedTimes(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t, alerts.AlertMissed)
	root := r.LatestRoot(w)
	r.AdvanceMinutes(2)
	wantGaps(r, w, "")
	r.WantNotifications(r.Notifications(0))

	r.ReadTime(root)
	r.AdvanceMinutes(1)
	r.WantNotifications(r.Notifications(0),
		"1 missed m/flow s schedule s missed 2026-01-01 12:02 UTC and later times: the previous run had not finished")
	r.AdvanceMinutes(4)
	wantGaps(r, w, "2 3 4 5 6 7 8")

	r.BackfillTime(w, minuteOfNoon(4))
	wantGaps(r, w, "2 3, 5 6 7 8")
	r.OK(&schedules.DismissMissing{Workspace: w, Name: "s", From: minuteOfNoon(5) + 1, To: minuteOfNoon(7) + 1})
	wantGaps(r, w, "2 3, 5, (6 7), 8")
	r.AdvanceMinutes(2)
	r.WantNotifications(r.Notifications(0))

	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s"})
	r.AdvanceMinutes(2)
	r.OK(&schedules.PauseSchedule{Workspace: w, Name: "s", Resume: true})
	r.AdvanceMinutes(1)
	wantGaps(r, w, "2 3, 5, (6 7), 8 9 10, 13")

	r.OK(&schedules.PutSchedule{Workspace: w, Name: "s", Plan: state.Plan{Cron: "0 3 * * *"}, Given: []string{"Cron"}})
	r.BackfillTime(w, minuteOfNoon(9))
	wantGaps(r, w, "2 3, 5, (6 7), 8, 10, 13")
}

func TestGapOfAnOutage(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t, alerts.AlertMissed)
	r.ReadTime(r.LatestRoot(w))
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.AdvanceTo("12:06:30")
	wantGaps(r, w, "2 3 4 5")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow),
		"1 missed m/flow s schedule s missed 2026-01-01 12:02 UTC and later times: the mesh was down or paused")
}

func TestGapOutlastsTheHistory(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t)
	r.AdvanceMinutes(2 * schedules.MaxScheduleHistory)
	r.ReadTime(r.LatestRoot(w))
	gaps := r.Store.View().Schedule(w, "s").Gaps
	if len(gaps) != 1 || gaps[0].First != minuteOfNoon(2) || gaps[0].Last != r.Now {
		t.Errorf("the gaps are %+v", gaps)
	}
}

func TestManyGapsAreMerged(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t)
	r.ReadTime(r.LatestRoot(w))
	const skipped = 130
	for range skipped {
		r.AdvanceMinutes(1)
		r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
		r.AdvanceMinutes(1)
	}
	v := r.Store.View()
	s := v.Schedule(w, "s")
	count := 0
	for _, gap := range s.Gaps {
		count += schedules.CountGap(v, s, gap)
	}
	if count != skipped || len(s.Gaps) >= skipped {
		t.Errorf("%d gaps have %d times, want %d times", len(s.Gaps), count, skipped)
	}
}

func TestRecoveryWaitsForEveryFailedTime(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t, alerts.AlertRecovered)
	r.ReadTime(r.LatestRoot(w))
	r.OK(rig.Failure(r.LatestRoot(w), "late"))
	r.AdvanceMinutes(1)
	second := r.LatestRoot(w)
	r.OK(rig.Failure(second, "late"))
	r.AdvanceMinutes(1)
	r.OK(rig.ReportValue("S1", r.LatestRoot(w), "1"))
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow))

	r.OK(&repair.DismissRun{Workspace: w, Run: state.ExtractRunID(second), EndedBy: r.Now})
	for p := range r.Store.View().WorkspacePeriods(w) {
		if p.IsDismissed != (p.Time == minuteOfNoon(2)) {
			t.Errorf("the period is %+v", p)
		}
	}
	r.OK(rig.ReportValue("S1", r.BackfillTime(w, minuteOfNoon(1)), "1"))
	if events := r.SentEvents(alerts.AlertBatchWindow); len(events) != 1 || events[0].Kind != alerts.AlertRecovered {
		t.Errorf("the events are %+v, want one recovery", events)
	}
}

func TestLatestRunIsThatOfTheLatestTime(t *testing.T) {
	t.Parallel()
	r, w := newTimedRig(t)
	want := func(root, success string) {
		t.Helper()
		latest := schedules.LatestRuns(r.Store.View(), w, "m", "flow")
		if len(latest) != 1 || latest[0].Run != state.ExtractRunID(root) ||
			latest[0].Success != state.ExtractRunID(success) {
			t.Errorf("got %+v, want %s after %s", latest, root, success)
		}
	}
	first := r.LatestRoot(w)
	r.OK(rig.ReportValue("S1", first, "1"))
	want(first, first)
	r.AdvanceMinutes(1)
	second := r.LatestRoot(w)
	r.OK(rig.Failure(second, "late"))
	r.OK(rig.ReportValue("S1", r.BackfillTime(w, minuteOfNoon(1)), "1"))
	r.OK(rig.ReportValue("S1", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "1"))
	want(second, first)
	fix := r.BackfillTime(w, minuteOfNoon(2))
	r.OK(rig.ReportValue("S1", fix, "1"))
	want(fix, fix)
}
