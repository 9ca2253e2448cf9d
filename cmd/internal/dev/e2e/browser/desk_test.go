//go:build e2e

package browser

import (
	"encoding/json"
	"io"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/emersion/go-smtp"
)

const officeModule = `
import hashlib, time
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Literal

from coflux import File, task, workflow


@task()
def count(file):
    if not file.read_bytes():
        raise ValueError(f"{file.name} is empty.")
    return {"file": file.name, "sum": hashlib.sha256(file.read_bytes()).hexdigest()[:8]}


@workflow(share="office")
def monthly_report(
    sales: Annotated[File, ".csv", ".xlsx"],
    month: date,
    region: Literal["north", "south"] = "north",
    copies: Annotated[int, range(1, 6)] = 1,
    discount: Decimal | None = None,
    more: list[File] = [],
):
    """Adds up the sales of a month.

    Args:
        sales: the export of the shop
    """
    rows = [count(file) for file in [sales, *more]]
    while not (Path(__file__).parent / "go").exists():
        time.sleep(0.05)
    Path("note.txt").write_text(f"{month:%B} in the {region}, {discount!r}")
    return {"rows": rows, "note": File("note.txt"), "same": sales}


@workflow()
def payroll():
    """Not for the office."""
    Path("slip.txt").write_text("paid")
    return File("slip.txt")
`

// fakeMailServer is a mail server that delivers the messages it receives on a channel.
type fakeMailServer chan string

func (s fakeMailServer) NewSession(*smtp.Conn) (smtp.Session, error) { return s, nil }

func (s fakeMailServer) Mail(string, *smtp.MailOptions) error { return nil }

func (s fakeMailServer) Rcpt(string, *smtp.RcptOptions) error { return nil }

func (s fakeMailServer) Reset() {}

func (s fakeMailServer) Logout() error { return nil }

func (s fakeMailServer) Data(r io.Reader) error {
	text, err := io.ReadAll(quotedprintable.NewReader(r))
	s <- string(text)
	return err
}

// chooseFiles sets the files of a field, as the browser's file dialog does.
func (b *tab) chooseFiles(field string, files ...string) {
	b.t.Helper()
	var element struct{ Result struct{ ObjectID string } }
	reply := b.call("Runtime.evaluate", map[string]any{"expression": `document.getElementById("` + field + `")`})
	if err := json.Unmarshal(reply, &element); err != nil {
		b.t.Fatal(err)
	}
	b.call("DOM.setFileInputFiles", map[string]any{"objectId": element.Result.ObjectID, "files": files})
}

// fillAndClick fills in fields, given by their IDs, and clicks a button or a link.
func (b *tab) fillAndClick(button string, fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.eval(`document.getElementById("` + fields[i] + `").value = "` + fields[i+1] + `"`)
	}
	b.awaitEval("true", `Boolean(window.pressed = [...document.querySelectorAll("button, a")].find((b) => b.innerText === "`+button+`" && b.offsetParent && !b.disabled))`)
	b.eval(`pressed.click()`)
}

// checkNotLeaked fails the test if a secret is in the tab's URL, its navigation history, or the
// page's markup.
func (b *tab) checkNotLeaked(secret string) {
	b.t.Helper()
	var history struct{ Entries []struct{ URL string } }
	if err := json.Unmarshal(b.call("Page.getNavigationHistory", nil), &history); err != nil || len(history.Entries) == 0 {
		b.t.Fatal("no history: ", err)
	}
	for _, entry := range history.Entries {
		if strings.Contains(entry.URL, secret) {
			b.t.Errorf("the navigation history contains the secret: %s", entry.URL)
		}
	}
	if page := b.eval("location.href + document.referrer + document.documentElement.outerHTML"); strings.Contains(page, secret) {
		b.t.Errorf("the page contains the secret: %s", page)
	}
}

// reload reloads the page and waits until the old document has been replaced.
func (b *tab) reload() {
	b.t.Helper()
	b.eval("window.beforeReload = true; location.reload()")
	b.awaitEval("undefined", "typeof beforeReload")
}

// checkAccessibility checks the page at the sizes of a phone and a large screen.
func (b *tab) checkAccessibility(axe, view string) {
	b.t.Helper()
	b.eval(axe + "; 0")
	for scheme, width := range map[string]int{"light": 1200, "dark": 360} {
		b.emulate(width, 1200, scheme)
		b.awaitEval("true", `document.documentElement.scrollWidth <= innerWidth`)
		if found := b.eval(`axe.run({ runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "best-practice"] })
			.then(({ violations }) => violations.map((v) => v.help + ": " + v.nodes[0].html + v.nodes[0].failureSummary).join("\n"))`); found != "" {
			b.t.Errorf("%s in %s mode: %s", view, scheme, found)
		}
	}
	if word := regexp.MustCompile(`(?i)\b(node|mesh|workspace|execution|asset|token|JSON|traceback)`).FindString(b.eval("document.body.innerText")); word != "" {
		b.t.Errorf("%s mentions %q", view, word)
	}
}

// TestDesk uses the desk with a desk token and with a shared link, through a proxy that serves the
// mesh under a path prefix.
func TestDesk(t *testing.T) {
	t.Parallel()
	chromium(t)
	axe := accessibilityScript(t)
	m := e2e.NewMesh(t)
	m.Write("office.py", officeModule)
	n := m.Add("--repo", "office", "--behind-proxy", "127.0.0.1", "--new-mesh", "--archive-after", "1s")
	m.UseHTTPS(n.AwaitLog(`admin token: +(\S+)`))
	n.Client.Base = "http://" + n.Host()
	m.Ready()
	proxy := httptest.NewTLSServer(http.StripPrefix("/flows", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: n.Host()})
		r.Out.Host = r.In.Host
	}}))
	t.Cleanup(proxy.Close)
	inbox := make(fakeMailServer, 10)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := smtp.NewServer(inbox)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	if err := n.Client.SetSecret(t.Context(), m.Workspace, "DESK_MAIL", "smtp://"+listener.Addr().String()+"/?from=desk@example.com"); err != nil {
		t.Fatal(err)
	}
	file := func(name, content string) string {
		path := filepath.Join(m.Dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	sales, empty := file("Umsätze 2026 #1.csv", "a;b\r\n\xe4;2\r\n"), file("empty.csv", "")

	page := openTab(t, proxy.URL+"/flows/", "--ignore-certificate-errors")
	page.awaitText("Log in")
	page.fillAndClick("Log in", "token", e2e.Document[struct{ Token string }](n, "tokens", "create", "--role", "desk:office", "--name", "Ann").Token)
	page.awaitText("What would you like to do?", "Adds up the sales")
	page.awaitEval("false", `document.body.innerText.includes("Payroll")`)
	page.fillAndClick("Monthly report")
	page.awaitText("The export of the shop. Accepts .csv, .xlsx.", "A whole number, from 1 to 5.")
	page.awaitEval("/flows/do/monthly-report", "location.pathname")
	page.chooseFiles("field-sales", file("letter.txt", "x"))
	page.fillAndClick("Start")
	page.awaitText("This file type is not accepted", "Fill this in.")
	page.checkAccessibility(axe, "form")
	page.chooseFiles("field-sales", empty)
	page.fillAndClick("Start", "field-month", "2026-12-01", "field-copies", "9")
	page.awaitText("This must be from 1 to 5, not 9.")
	page.fillAndClick("Start", "field-copies", "2", "field-discount", "1,10")
	page.awaitText("It did not work", "empty.csv is empty.")
	page.fillAndClick("Change something and try again")
	page.chooseFiles("field-sales", sales)
	page.chooseFiles("field-more", sales, file("b.bin", "b"))
	page.fillAndClick("Start")
	page.awaitText("Working on it")
	page.fillAndClick("Notify me when it is done", "to", "ann@example.com")
	page.awaitText("An email will be sent to ann@example.com")
	page.checkAccessibility(axe, "waiting")
	m.Write("go", "")
	page.awaitText("Umsätze 2026 #1.csv\tf575bd89", "December in the north, Decimal('1.10')", "\ufffd\t2")
	page.checkAccessibility(axe, "result")
	var mail string
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if len(inbox) == 0 {
			return "no mail has arrived"
		}
		mail = <-inbox
		return ""
	})
	link := regexp.MustCompile(`https://127\S+`).FindString(mail)
	if !strings.Contains(mail, "Subject: Monthly report is done") || !strings.HasPrefix(link, proxy.URL+"/flows/do/") {
		t.Fatal(mail)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 2 {
			return "the runs have not been archived yet"
		}
		return ""
	})
	page.call("Page.navigate", map[string]any{"url": link})
	page.awaitText("December in the north")

	created := e2e.Document[struct{ ID, Link string }](n, "links", "create", "office/payroll", "--expires", "1d")
	_, token, _ := strings.Cut(created.Link, "#")
	sharedURL := strings.Replace(created.Link, "http://"+n.Host(), proxy.URL+"/flows", 1)
	page.call("Page.navigate", map[string]any{"url": sharedURL})
	page.awaitText("Not for the office.")
	page.checkNotLeaked(token)
	page.fillAndClick("Start")
	page.awaitText("Done", "slip.txt")
	page.checkNotLeaked(token)
	result := page.eval("location.href")
	page.reload()
	page.awaitText("Done", "slip.txt")
	page.awaitEval("paid", `fetch(document.querySelector("a[download]").href).then((r) => r.text())`)
	page.eval("history.back()")
	page.awaitText("Not for the office.", "Your runs")
	page.fillAndClick("Start")
	page.awaitText("Done", "slip.txt")
	page.checkNotLeaked(token)

	// The URL of a result opens neither the result nor the form in another browser.
	recipient := openTab(t, result, "--ignore-certificate-errors")
	recipient.awaitText("This link does not work")
	recipient.call("Page.navigate", map[string]any{"url": sharedURL})
	recipient.awaitText("Not for the office.")
	recipient.awaitEval("false", `document.body.innerText.includes("Your runs")`)

	// A bookmark of a result from a version that kept the token in the URL still works.
	page.call("Page.navigate", map[string]any{"url": strings.Replace(result, "&link="+created.ID, "#"+token, 1)})
	page.awaitEval(result, "location.href")
	page.awaitText("Done", "slip.txt")
	page.checkNotLeaked(token)

	page.awaitText("Back to the form")
	n.ExpectCLI("revoked", "tokens", "revoke", created.ID)
	// The link is gone if a request of the page has already been refused.
	page.eval(`[...document.links].find((a) => a.innerText === "Back to the form")?.click()`)
	page.awaitText("This link does not work")
	page.call("Page.navigate", map[string]any{"url": proxy.URL + "/flows/do"})
	page.awaitText("Ann", "Your runs", "It did not work")
	page.checkAccessibility(axe, "list")

	n.ExpectCLI("f575bd89", "submit", "--result", "office/monthly_report", sales, "2026-12-01")
}
