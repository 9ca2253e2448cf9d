//go:build e2e

package compat

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// checkTriggers checks that the triggers of ../testdata/formats/code/sources.py start runs for a new
// file and a new order, but not for the two that they had already processed.
func (f *format) checkTriggers() {
	f.T.Helper()
	staged := filepath.Join(f.effectsDir, "c.csv")
	if err := errors.Join(
		os.WriteFile(staged, []byte("ccc"), 0o600),
		os.Rename(staged, filepath.Join(f.effectsDir, "drop", "c.csv")),
		os.WriteFile(filepath.Join(f.effectsDir, "orders"), []byte("a\nb\nc\n"), 0o600),
	); err != nil {
		f.T.Fatal(err)
	}
	f.expectOutput("paused", "triggers", "inspect", "bill")
	f.coflux("triggers", "resume", "bill")
	for _, name := range []string{"load", "confirm", "pack", "bill"} {
		f.coflux("triggers", "poll", name)
	}
	for workflow, result := range map[string]string{
		"load": "loaded ?.csv: ???", "report": "reported loaded ?.csv: ???", "confirm": "confirmed ?", "pack": "packed ?", "bill": "billed ?",
	} {
		var want, got []string
		for _, name := range []string{"a", "b", "c"} {
			want = append(want, `"`+strings.ReplaceAll(result, "?", name)+`"`)
		}
		// A poll starts its runs in order, so any duplicate run exists by the time the new run has
		// finished.
		e2e.Poll(e2e.WaitTimeout, func() string {
			if got = f.results("sources/" + workflow); !slices.Contains(got, want[2]) {
				return "the run for c has not finished"
			}
			return ""
		})
		if !slices.Equal(got, want) {
			f.T.Errorf("the runs of %s returned %s, want %s", workflow, got, want)
		}
	}
}

// checkFeeds checks that the triggers of ../testdata/formats/code/feeds.py start runs for new rows and
// emails, but not for those that they had already processed.
func (f *format) checkFeeds() {
	f.T.Helper()
	expectRuns := func(trigger string, want ...string) {
		f.T.Helper()
		var got []string
		e2e.Poll(e2e.WaitTimeout, func() string {
			f.coflux("triggers", "poll", trigger)
			if got = f.results("feeds/" + trigger); !slices.Contains(got, want[len(want)-1]) {
				return "the last run has not finished"
			}
			return ""
		})
		if !slices.Equal(got, want) {
			f.T.Errorf("the runs of %s returned %s, want %s", trigger, got, want)
		}
	}
	// Row 3 is below the highest ID that the trigger has seen.
	const insert = `import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript("INSERT INTO orders VALUES (3, 'rug'), (5, 'bed')")`
	if out, err := exec.Command("python3", "-c", insert, filepath.Join(f.effectsDir, "shop.db")).CombinedOutput(); err != nil {
		f.T.Fatalf("insert rows: %v\n%s", err, out)
	}
	expectRuns("row", `"1 sofa"`, `"2 lamp"`, `"3 rug"`, `"4 desk"`, `"5 bed"`)

	f.mailbox.set(1, "a", "b", "c")
	expectRuns("mail", `"a: hello"`, `"b: hello"`, `"c: hello"`)
	// Once the server has renumbered the emails, only their stored fingerprints identify them.
	f.mailbox.set(2, "c", "b", "a", "d")
	expectRuns("mail", `"a: hello"`, `"b: hello"`, `"c: hello"`, `"d: hello"`)
}

// results waits for all runs of a workflow and returns their sorted results.
func (f *format) results(workflow string) (all []string) {
	f.T.Helper()
	for _, run := range e2e.Document[struct {
		Runs []struct{ RunID, Status string }
	}](f.queryNode, "runs", "list", "--workflow", workflow).Runs {
		if run.Status != "completed" {
			f.coflux("runs", "inspect", "--wait", run.RunID)
		}
		all = append(all, e2e.Compact(f.coflux("runs", "result", run.RunID)))
	}
	slices.Sort(all)
	return all
}

// checkCalendars checks that schedules still skip or move runs that fall on their calendar's
// non-working days.
func (f *format) checkCalendars() {
	f.T.Helper()
	isWorkingDay := func(day time.Time) bool {
		closed := day.Month() == time.December && day.Day() >= 24 && day.Day() <= 26
		return !closed && day.Weekday() != time.Friday && day.Weekday() != time.Saturday
	}
	next := func(schedule, count string) []time.Time {
		times := e2e.Document[struct{ Times []time.Time }](f.queryNode, "schedules", "next", schedule, count).Times
		if fmt.Sprint(len(times)) != count {
			f.T.Fatalf("%s has %d due times, want %s", schedule, len(times), count)
		}
		return times
	}
	daily := next("sources/daily", "100")
	for i, day := 0, daily[0]; i < len(daily); day = day.AddDate(0, 0, 1) {
		if !isWorkingDay(day) {
			continue
		}
		if !daily[i].Equal(day) {
			f.T.Fatalf("sources/daily is due at %s, want %s", daily[i], day)
		}
		i++
	}
	for _, due := range next("moved", "7") {
		want := time.Date(due.Year(), time.December, 25, 9, 0, 0, 0, time.UTC)
		for !isWorkingDay(want) {
			want = want.AddDate(0, 0, -1)
		}
		if !due.Equal(want) {
			f.T.Errorf("moved is due at %s, want %s", due, want)
		}
	}
	f.expectOutput("2090-01-06.*Closed", "calendars", "inspect", "shop", "2090", "-o", "json")
	f.expectOutput("DE-HE", "calendars", "list")
}

// withinRetention reports whether data that was stored with the webhook delivery is guaranteed to
// still be within the given retention period.
func (f *format) withinRetention(retention time.Duration) bool {
	f.T.Helper()
	deliveredAt, err := time.Parse(time.RFC3339, f.runs["delivered at"])
	if err != nil {
		f.T.Fatal(err)
	}
	return time.Since(deliveredAt) < retention-time.Hour
}

// expectReply sends a request, and checks the status and a substring of the compact reply.
func (f *format) expectReply(status int, substr, method, target, body string, header ...string) {
	f.T.Helper()
	if r := roundTrip(f.queryNode, method, target, body, header...); r.status != status || !strings.Contains(e2e.Compact(r.stdout), substr) {
		f.T.Errorf("%s %s returned %d %s%s, want %d and %s", method, target, r.status, r.stdout, r.stderr, status, substr)
	}
}

// checkWebhooks checks that webhooks keep their URLs, secrets, settings and recorded deliveries.
func (f *format) checkWebhooks() {
	f.T.Helper()
	const body = `{"ref": "next"}`
	deliver := func(status int, substr, name, secret, delivery string) {
		f.T.Helper()
		mac := hmac.New(sha256.New, []byte(f.runs[secret+" secret"]))
		_, _ = mac.Write([]byte(body))
		f.expectReply(status, substr, http.MethodPost, f.runs[name+" path"], body,
			"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)), "X-GitHub-Event", "tag", "X-GitHub-Delivery", delivery)
	}
	if f.withinRetention(3 * 24 * time.Hour) {
		deliver(http.StatusOK, `{"runId":"`+f.runs["delivered"]+`","repeated":true,"result":"push of main"}`, "pushes", "pushes", "first")
	}
	deliver(http.StatusOK, `"repeated":false,"result":"tag of next"`, "pushes", "pushes", "second")
	deliver(http.StatusOK, `"repeated":true,"result":"tag of next"`, "pushes", "pushes", "second")
	deliver(http.StatusUnauthorized, "", "pushes", "closed", "third")
	deliver(http.StatusConflict, `"paused"`, "closed", "closed", "third")
}

// checkDesk checks that a desk token keeps its role and its runs, with their uploaded files.
func (f *format) checkDesk() {
	f.T.Helper()
	run, authHeader := f.runs["desk"], []string{"Authorization", "Bearer " + f.runs["desk token"]}
	f.expectResult(run, `"sales.csv has north in December"`)
	var desk struct{ Workflows []struct{ Target string } }
	r := roundTrip(f.queryNode, http.MethodGet, "/api/desk", "", authHeader...)
	if err := json.Unmarshal([]byte(r.stdout), &desk); err != nil || len(desk.Workflows) != 1 || desk.Workflows[0].Target != "summary" {
		f.T.Errorf("the desk offers %s, want only summary", r.stdout)
	}
	f.expectReply(http.StatusForbidden, "", http.MethodGet, "/api/nodes", "", authHeader...)
	f.expectReply(http.StatusNotFound, "", http.MethodGet, "/api/desk/run?runId="+run, "")
	if f.withinRetention(90 * 24 * time.Hour) {
		f.expectReply(http.StatusOK, run, http.MethodGet, "/api/desk", "", authHeader...)
		f.expectReply(http.StatusOK, "sales.csv has north in December", http.MethodGet, "/api/desk/run?runId="+run, "", authHeader...)
	}
	// The rerun reads the uploaded file again.
	f.coflux("runs", "rerun", run)
	f.expectResult(run+":1:2", `"sales.csv has north in December"`)
}
