//go:build e2e

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const reportsModule = `
from pathlib import Path

from coflux import File, finished, scheduled_time, workflow

HERE = Path(__file__).parent


@workflow(every="2s")
def load():
    return 1


@workflow(on=finished(load), share=("managers:latest", "office"))
def sales_report():
    if (HERE / "broken").exists():
        raise ValueError("the password is hunter2")
    Path("sales.md").write_text("# Sales are up")
    return {"for": scheduled_time().year, "report": File("sales.md")}


@workflow(share="managers")
def payroll():
    Path("slip.txt").write_text("paid")
    return File("slip.txt")
`

const slowModule = `
import os, time
from pathlib import Path

from coflux import scheduled_time, task, workflow


@task()
def extract():
    scheduled_time()
    first = Path(__file__).parent / "first"
    if not first.exists():
        first.touch()
        while not (first.parent / "go").exists():
            time.sleep(0.05)
        os._exit(1)


@workflow(every="1s")
def nightly():
    extract()
`

func TestDeskShowsTheLatestScheduledResult(t *testing.T) {
	t.Parallel()
	chromium(t)
	axe := accessibilityScript(t)
	m := e2e.NewMesh(t)
	m.Write("reports.py", reportsModule)
	n := m.Add("--repo", "reports", "--behind-proxy", "127.0.0.1", "--new-mesh", "--archive-after", "1s")
	m.UseHTTPS(n.AwaitLog(`admin token: +(\S+)`))
	n.Client.Base = "http://" + n.Host()
	m.Ready()
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: n.Host()})
		r.Out.Host = r.In.Host
	}})
	t.Cleanup(proxy.Close)
	newToken := func(role string) string {
		return e2e.Document[struct{ Token string }](n, "tokens", "create", "--role", role).Token
	}
	get := func(token, path string) int {
		req, err := http.NewRequestWithContext(t.Context(), "GET", proxy.URL+path, nil)
		m.Must(err)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := proxy.Client().Do(req)
		m.Must(err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	manager := newToken("desk:managers")
	clerk := newToken("desk:office")
	n.AwaitOutput("completed", "runs", "list", "--workflow", "sales_report")
	m.Write("broken", "")
	n.AwaitOutput("failed", "runs", "list", "--workflow", "sales_report")

	page := openTab(t, proxy.URL+"/", "--ignore-certificate-errors")
	page.awaitText("Log in")
	page.fillAndClick("Log in", "token", manager)
	page.awaitText("Latest reports")
	page.fillAndClick("Sales report")
	page.awaitText("The latest report could not be made", "An older report", "Sales are up")
	page.awaitEval("/do/sales-report?show=latest", "location.pathname + location.search")
	page.checkNotLeaked("hunter2")
	page.checkAccessibility(axe, "latest report")

	download := page.eval(`(({ pathname, search }) => pathname + search)(document.querySelector("a[download]"))`)
	file, err := url.Parse(download)
	m.Must(err)
	run := file.Query().Get("runId")
	latest := "/api/desk/latest?module=reports&workspaceId=" + m.Workspace + "&target="
	for _, c := range []struct {
		token, path string
		want        int
	}{
		{manager, download, 200},
		{clerk, download, 404},
		{clerk, latest + "sales_report", 404},
		{manager, latest + "payroll", 404},
		{manager, "/api/desk/run?runId=" + run, 404},
		{manager, "/api/desk/file?runId=" + run + "&key=" + strings.Repeat("0", 64), 404},
	} {
		if got := get(c.token, c.path); got != c.want {
			t.Errorf("%s: got %d, want %d", c.path, got, c.want)
		}
	}

	m.Must(os.Remove(filepath.Join(m.Code, "broken")))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		page.reload()
		page.awaitText("Sales are up")
		if text := page.eval("document.body.innerText"); strings.Contains(text, "older report") {
			return text
		}
		return ""
	})
	if got := get(manager, download); got != 404 {
		t.Errorf("a file of a replaced result: got %d, want 404", got)
	}
}

func TestMissingTimesAreListedUntilDismissed(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("etl.py", slowModule)
	n := m.Add("--repo", "etl", "--archive-after", "1s")
	m.Ready()
	type failures struct {
		Total   int
		Missing []struct {
			From  string
			Count int
		}
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if doc := e2e.Document[failures](n, "failures"); len(doc.Missing) != 1 || doc.Missing[0].Count < 4 {
			return fmt.Sprintf("the failures are %+v", doc)
		}
		return ""
	})
	m.Write("go", "")
	n.AwaitOutput("completed", "runs", "list", "--workflow", "nightly")
	n.ExpectOutput(0, "", "schedules", "pause", "etl/nightly")
	before := e2e.Document[failures](n, "failures")
	if before.Total != 1 {
		t.Errorf("a later time has resolved the failure: %+v", before)
	}
	n.AwaitMention("missing times", "doctor")
	first := before.Missing[0]
	n.ExpectOutput(0, "", "schedules", "backfill", "etl/nightly", "--from", first.From, "--to", first.From)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if doc := e2e.Document[failures](n, "failures"); doc.Missing[0].Count != first.Count-1 {
			return fmt.Sprintf("the failures are %+v", doc)
		}
		return ""
	})
	next := e2e.Document[failures](n, "failures").Missing[0]
	from, err := time.Parse(time.RFC3339, next.From)
	m.Must(err)
	until := from.Add(time.Second).Format(time.RFC3339)
	n.ExpectOutput(0, "Dismissed", "failures", "dismiss", "missing", "etl/nightly", "--until", until)
	if doc := e2e.Document[failures](n, "failures"); doc.Missing[0].Count != next.Count-1 {
		t.Errorf("the failures are %+v", doc)
	}

	page := openTab(t, "http://"+n.Host()+"/")
	page.awaitText("missing times")
	page.fillAndClick("Review failures")
	page.awaitText("Missing times", "the previous run had not finished")
	page.eval(`document.querySelector("[aria-label='Missing times'] button").click()`)
	page.awaitText("Dismissed missing times of etl/nightly")
	if doc := e2e.Document[failures](n, "failures"); len(doc.Missing) != len(before.Missing)-1 {
		t.Errorf("the failures are %+v", doc)
	}
}

const boardModule = `
import os

from coflux import task, workflow


@task(cache=True)
def figure():
    return os.urandom(4).hex()


@workflow
def sales():
    return figure()


@workflow(schedule="@yearly", share="managers:latest")
def board():
    return {"sales": figure()}
`

func TestDeskSaysThatAResultIsOutOfDate(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	m.Write("reports.py", boardModule)
	n := m.Add("--repo", "reports")
	m.Ready()
	n.ExpectOutput(0, "1 of 1 done", "backfill", "board", "--from", "2026-01-01", "--to", "2026-01-01")
	n.ExpectOutput(2, "sales has no schedule", "backfill", "sales", "--from", "2026-01-01", "--to", "2026-01-01")
	n.ExpectOutput(0, "", "submit", "sales", "--refresh")
	page := openTab(t, "http://"+n.Host()+"/do/board?show=latest")
	page.awaitText("Out of date", "The data has been corrected")

	n.ExpectOutput(0, "1 of 1 done", "backfill", "board", "--outdated", "--yes")
	page.eval("location.reload()")
	page.awaitText("Done")
}
