package scheduler

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// endRun runs a workflow that fails with a message, or succeeds if that is "".
func (r *rig) endRun(workspace, message string) {
	r.Helper()
	id := r.ok(submitRun(workspace, r.now)).ExecutionID
	if message == "" {
		r.ok(reportValue("S1", id, "1"))
	} else {
		r.ok(failure(id, message))
	}
}

// sentEvents evaluates the alerts after a time, and returns the events that they send.
func (r *rig) sentEvents(after int64) (events []AlertEvent) {
	r.Helper()
	r.now += after
	r.ok(&EvaluateAlerts{})
	for n := range r.store.View().Notifications() {
		var content NotificationContent
		if err := json.Unmarshal(n.Content, &content); err != nil {
			r.Fatal(err)
		}
		events = append(events, content.Events...)
		r.ok(&SettleNotification{ID: n.ID})
	}
	return events
}

func TestOutageSendsReminders(t *testing.T) {
	t.Parallel()
	r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered}, Remind: hour})
	var got []string
	for n := range 131 {
		message := fmt.Sprintf("HTTP 500 for request %d at 0x7f%04d", 1000+n, n)
		r.endRun(w, map[int]string{0: message, 1: "HTTP 403", 2: ""}[map[int]int{70: 1, 130: 2}[n]])
		for _, e := range r.sentEvents(minute) {
			got = append(got, fmt.Sprintf("%d %s %d %.20s", n, e.Kind, e.Repeats, e.Text))
		}
	}
	r.wantNotifications(got, "0 failed 0 ValueError: HTTP 500", "60 failed 60 ValueError: HTTP 500", "70 failed 0 ValueError: HTTP 403", "120 failed 59 ValueError: HTTP 500",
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
		r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered}, Remind: hour})
		var got []string
		for _, run := range strings.Split(runs, "") {
			if run == "|" {
				r.now, got = r.now+hour, append(got, run)
			} else {
				r.endRun(w, strings.Trim(run, "+"))
			}
			for _, e := range r.sentEvents(minute) {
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
		r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertRecovered}[:1+seed%2], Remind: minute})
		failures, reported := 0, 0
		count := func(after int64) {
			for _, e := range r.sentEvents(after) {
				if reported += e.Repeats; e.Kind == AlertFailed && e.Repeats == 0 {
					reported++
				}
			}
		}
		for range 100 {
			message := []string{"", "a", "a", "a", "a", "b"}[rng.IntN(6)]
			if r.endRun(w, message); message != "" {
				failures++
			}
			count(rng.Int64N(1 << rng.IntN(18)))
		}
		count(minute)
		if count(minute); reported != failures {
			t.Errorf("seed %d: %d of %d failures were reported", seed, reported, failures)
		}
	}
}

func TestMutedAlert(t *testing.T) {
	t.Parallel()
	for _, remind := range []int64{0, hour} {
		r, w := newAlertRig(t, PutAlert{On: []string{AlertFailed, AlertDisk}, Remind: remind})
		r.endRun(w, "before")
		r.now++
		r.ok(&MuteAlert{Name: "a", For: 10 * minute})
		r.wantNotifications(r.notifications(0), "1 failed m/flow ValueError: before")
		r.endRun(w, "during")
		r.wantNotifications(r.notifications(minute, "n1"))
		r.now += 9*minute - 1
		r.endRun(w, "at the last moment")
		r.wantNotifications(r.notifications(minute, "n1"), "1 disk n1")
		r.endRun(w, "during")
		r.wantNotifications(r.notifications(minute, "n1"), "1 failed m/flow ValueError: during")

		r.ok(&MuteAlert{Name: "a", For: hour})
		r.endRun(w, "muted again")
		r.now++
		r.ok(&MuteAlert{Name: "a"})
		r.endRun(w, "after")
		r.wantNotifications(r.notifications(minute, "n1"), "1 failed m/flow ValueError: after")
	}
}

func TestQuietAlertRefusals(t *testing.T) {
	t.Parallel()
	r, _ := newAlertRig(t, PutAlert{On: []string{AlertAlive}})
	r.refused(CodeBadRequest, &MuteAlert{Name: "a", For: hour})
	r.refused(CodeNotFound, &MuteAlert{Name: "b", For: hour})
	r.refused(CodeBadRequest, &PutAlert{Name: "b", On: []string{AlertNode}, To: []byte("x"), Remind: hour})
	r = newRig(t)
	r.write(&state.Member{ID: "N1", Name: "old", Schema: 4})
	r.refused(CodeUpgradeNeeded, &PutAlert{Name: "b", On: []string{AlertFailed}, To: []byte("x"), Remind: hour})
}
