package alerts_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

// endRun runs a workflow that fails with a message, or succeeds if that is "".
func endRun(r *rig.Rig, workspace, message string) {
	r.Helper()
	id := r.OK(rig.SubmitRun(workspace, r.Now)).ExecutionID
	if message == "" {
		r.OK(rig.ReportValue("S1", id, "1"))
	} else {
		r.OK(rig.Failure(id, message))
	}
}

func TestOutageSendsReminders(t *testing.T) {
	t.Parallel()
	r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered}, Remind: rig.Hour})
	var got []string
	for n := range 131 {
		message := fmt.Sprintf("HTTP 500 for request %d at 0x7f%04d", 1000+n, n)
		endRun(r, w, map[int]string{0: message, 1: "HTTP 403", 2: ""}[map[int]int{70: 1, 130: 2}[n]])
		for _, e := range r.SentEvents(rig.Minute) {
			got = append(got, fmt.Sprintf("%d %s %d %.20s", n, e.Kind, e.Repeats, e.Text))
		}
	}
	r.WantNotifications(got, "0 failed 0 ValueError: HTTP 500", "60 failed 60 ValueError: HTTP 500", "70 failed 0 ValueError: HTTP 403", "120 failed 59 ValueError: HTTP 500",
		"130 failed 9 ValueError: HTTP 500", "130 recovered 0 ")
}

func TestAlternatingErrorsAreHeldBack(t *testing.T) {
	t.Parallel()
	// A letter is an error, + is a success, and | is the end of an interval.
	for runs, want := range map[string]string{
		"a+a+a+a+":     "failed 0, recovered 0",
		"aa+aa+aa+":    "failed 0, failed 1, recovered 0",
		"a+a+a+||":     "failed 0, recovered 0, |, failed 2, recovered 0, |",
		"a+a+|a+a+|":   "failed 0, recovered 0, |, failed 1, recovered 0, |, failed 2, recovered 0",
		"a+a+a||+":     "failed 0, recovered 0, |, failed 2, |, recovered 0",
		"a+|a+":        "failed 0, recovered 0, |, failed 0, recovered 0",
		"a+a+b+a+b+a+": "failed 0, recovered 0, failed 0, recovered 1",
	} {
		r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered}, Remind: rig.Hour})
		var got []string
		for _, run := range strings.Split(runs, "") {
			if run == "|" {
				r.Now, got = r.Now+rig.Hour, append(got, run)
			} else {
				endRun(r, w, strings.Trim(run, "+"))
			}
			for _, e := range r.SentEvents(rig.Minute) {
				got = append(got, fmt.Sprint(e.Kind, " ", e.Repeats))
			}
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s sent %q, want %q", runs, got, want)
		}
	}
}

// Every failure is sent or counted exactly once, whenever the alert is evaluated.
func TestRemindersCountEveryFailure(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertRecovered}[:1+seed%2], Remind: rig.Minute})
		failures, reported := 0, 0
		count := func(after int64) {
			for _, e := range r.SentEvents(after) {
				if reported += e.Repeats; e.Kind == alerts.AlertFailed && e.Repeats == 0 {
					reported++
				}
			}
		}
		for range 100 {
			message := []string{"", "a", "a", "a", "a", "b"}[rng.IntN(6)]
			if endRun(r, w, message); message != "" {
				failures++
			}
			count(rng.Int64N(1 << rng.IntN(18)))
		}
		count(rig.Minute)
		if count(rig.Minute); reported != failures {
			t.Errorf("seed %d: %d of %d failures were reported", seed, reported, failures)
		}
	}
}

func TestMutedAlert(t *testing.T) {
	t.Parallel()
	for _, remind := range []int64{0, rig.Hour} {
		r, w := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertFailed, alerts.AlertDisk}, Remind: remind})
		endRun(r, w, "before")
		r.Now++
		r.OK(&alerts.MuteAlert{Name: "a", For: 10 * rig.Minute})
		r.WantNotifications(r.Notifications(0), "1 failed m/flow ValueError: before")
		endRun(r, w, "during")
		r.WantNotifications(r.Notifications(rig.Minute, "n1"))
		r.Now += 9*rig.Minute - 1
		endRun(r, w, "at the last moment")
		r.WantNotifications(r.Notifications(rig.Minute, "n1"), "1 disk n1")
		endRun(r, w, "during")
		r.WantNotifications(r.Notifications(rig.Minute, "n1"), "1 failed m/flow ValueError: during")

		r.OK(&alerts.MuteAlert{Name: "a", For: rig.Hour})
		endRun(r, w, "muted again")
		r.Now++
		r.OK(&alerts.MuteAlert{Name: "a"})
		endRun(r, w, "after")
		r.WantNotifications(r.Notifications(rig.Minute, "n1"), "1 failed m/flow ValueError: after")
	}
}

func TestQuietAlertRefusals(t *testing.T) {
	t.Parallel()
	r, _ := rig.NewAlertRig(t, alerts.PutAlert{On: []string{alerts.AlertAlive}})
	r.Refused(core.CodeBadRequest, &alerts.MuteAlert{Name: "a", For: rig.Hour})
	r.Refused(core.CodeNotFound, &alerts.MuteAlert{Name: "b", For: rig.Hour})
	r.Refused(core.CodeBadRequest, &alerts.PutAlert{Name: "b", On: []string{alerts.AlertNode}, To: []byte("x"), Remind: rig.Hour})
}
