package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

const brokenShop = `import dataclasses, datetime, time
from coflux import asset, task, workflow

@dataclasses.dataclass
class Row:
    amount: str

@task
def fetch(n):
    with open(EFFECTS, "a") as file:
        file.write("x")
    return Row(f"{n},5")

@task
def save_factor():
    with open("factor", "w") as file:
        file.write("10")
    return asset()

@task
def total(rows, extra, files):
    files.restore()
    return int(open("factor").read()) * sum(float(row.amount) for row in [*rows, extra.result()])

@workflow(durable=True)
def report():
    return total(fetch.map(range(2)), fetch.submit(2), save_factor())

@task
def charge(customer, day: datetime.date):
    return f"{customer} {100 // (day.year - 2026)}"

@task
def share(amount, parts: int):
    return amount // parts

@workflow(durable=True)
def split():
    time.sleep(0.2)  # a repaired step usually finishes first
    return share(12, 0)

@workflow()
def idle(seconds: int = 600):
    time.sleep(seconds)

@workflow()
def collect():
    fetch(3)
    return charge("ann", datetime.date(2026, 1, 1))
`

// TestRepairOnARealNode fixes the code of one run, and repairs the steps of others.
func TestRepairOnARealNode(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "EFFECTS", `"`+filepath.Join(dir, "effects")+`"`)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("served/flows.py", "from coflux import workflow\n@workflow()\ndef nothing(): pass\n")
	write("shop/shop.py", brokenShop)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dev, out, errs := clitest.PlainApp()
	exitCode := make(chan int, 1)
	go func() {
		exitCode <- execute(ctx, dev, []string{"dev", "--path", filepath.Join(dir, "served"), "--repo", "flows"})
	}()
	host := waitForHost(t, exitCode, out, errs)
	expectOutput := func(status int, want string, args ...string) {
		t.Helper()
		a, out, errs := clitest.PlainApp()
		if got := execute(t.Context(), a, append([]string{"--host", host}, args...)); got != status || !strings.Contains(out.String()+errs.String(), want) {
			t.Errorf("coflux %s: status %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, status, want, out, errs)
		}
	}
	submitFailing := func(workflow string) string {
		t.Helper()
		id := gjson.Get(run(t, host, "submit", "--no-wait", "-o", "json", workflow), "runId").String()
		expectOutput(1, "Error", "runs", "inspect", "--wait", id)
		return id
	}
	run(t, host, "deploy", filepath.Join(dir, "shop"))

	id, stale := submitFailing("shop/report"), submitFailing("shop/report")
	fixed := strings.Replace(brokenShop, "float(row.amount)", `float(row.amount.replace(",", "."))`, 1)
	expectOutput(1, "could not convert string to float: '0,5'", "fix", id, "--dir", dir)
	expectOutput(1, "The debugger was not started because stdin is not a terminal", "fix", id, "--dir", dir)
	a, stdout, stderr := clitest.PlainApp()
	execute(t.Context(), a, []string{"--host", host, "fix", id, "--dir", dir})
	if text := stdout.String() + stderr.String(); !strings.Contains(text, `shop.py", line`) || strings.Contains(text, "_invoke.py") {
		t.Errorf("want only the user's frames:\n%s", text)
	}
	write("fix-"+id+"/code/shop.py", fixed)
	expectOutput(0, "total returned 45.0", "fix", "--dir", filepath.Join(dir, "fix-"+id, "code"))
	expectOutput(2, "add --use-local-result", "fix", id, "--dir", dir, "--done")
	expectOutput(0, "will revert it: shop.py", "fix", id, "--dir", dir, "--done", "--yes")
	expectOutput(0, "45", "runs", "result", id)
	expectOutput(0, "repaired", "runs", "inspect", id)
	expectOutput(0, "report returned 45.0", "fix", stale+":1", "--current", "--dir", dir)
	if effects, _ := os.ReadFile(filepath.Join(dir, "effects")); len(effects) != 6 {
		t.Errorf("fetch ran %d times across two runs, want 6", len(effects))
	}
	expectOutput(0, "version 2 of shop is now current", "fix", stale, "--dir", dir, "--no-run")
	expectOutput(0, "warning: version 2 of shop was deployed in the meantime", "fix", stale, "--dir", dir, "--no-run")
	write("fix-"+stale+"/code/shop.py", fixed+"# another change\n")
	expectOutput(2, "would revert it", "fix", stale, "--dir", dir, "--done")

	id = gjson.Get(run(t, host, "submit", "--no-wait", "-o", "json", "shop/idle"), "runId").String()
	expectOutput(0, "continues", "runs", "repair", id+":1", "--arg", "seconds=0")
	if got := run(t, host, "runs", "inspect", id); !strings.Contains(got, "arguments added") || strings.Contains(got, "loss") {
		t.Errorf("unexpected output for a run that was repaired before it finished: %s", got)
	}

	id = submitFailing("shop/collect")
	expectOutput(2, "no code change can fix: fetch", "runs", "repair", id, "--value", "paid")
	expectOutput(0, "continues", "runs", "repair", id, "--value", "paid", "--note", "by phone", "--yes")
	expectOutput(0, "result provided: by phone", "runs", "inspect", id)
	expectOutput(0, "paid", "runs", "result", id)
	id = submitFailing("shop/collect")
	expectOutput(0, "continues", "runs", "repair", id+":charge", "--arg", "1=007", "--arg", "2=2030-01-01", "--yes")
	expectOutput(0, "007 25", "runs", "result", id)

	id = submitFailing("shop/split")
	expectOutput(2, "unknown parameter portions", "runs", "repair", id+":share", "--arg", "portions=1")
	expectOutput(2, "must be a whole number", "runs", "repair", id+":share", "--arg", "2=abc")
	expectOutput(1, "ZeroDivisionError", "runs", "repair", id+":share", "--arg", "2=0")
	expectOutput(1, "TypeError", "runs", "repair", id, "--arg", "3=1")
	expectOutput(0, "Run "+id+" has completed.", "runs", "repair", id+":share", "--arg", "2=4")
	if got := run(t, host, "runs", "inspect", "-o", "json", id); len(gjson.Get(got, "steps").Map()) != 2 {
		t.Errorf("the task was called again: %s", got)
	}
	cancel()
	if code := <-exitCode; code != 0 {
		t.Errorf("status %d: %s", code, errs.String())
	}
}
