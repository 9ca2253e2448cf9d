package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

const billing = `import dataclasses
from coflux import task, workflow

@dataclasses.dataclass
class Receipt:
    amount: int

@task
def charge(n):
    with open(LEDGER, "a") as file:
        print(n, file=file)
    if n in (1, 4):
        raise ConnectionError("down")
    return Receipt(n)

def total(n):
    return sum(getattr(r, "amount", r) for r in charge.map(range(n), chunksize=3))

@workflow(durable=True)
def bill(n):
    return total(n)

@workflow(durable=True)
def many(n):
    raise charge.map([1] * 101, chunksize=101, return_exceptions=True)[-1]

@workflow
def plain(n):
    return total(n)
`

// TestRepairBatchItems checks which items the task is called with after each command.
func TestRepairBatchItems(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	ledger := filepath.Join(dir, "ledger")
	write := func(name, text string) {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "LEDGER", `"`+ledger+`"`)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("served/flows.py", "from coflux import workflow\n@workflow()\ndef nothing(): pass\n")
	write("shop/shop.py", billing)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dev, out, errs := clitest.PlainApp()
	exitCode := make(chan int, 1)
	go func() {
		exitCode <- execute(ctx, dev, []string{"dev", "--path", filepath.Join(dir, "served"), "--repo", "flows"})
	}()
	host := waitForHost(t, exitCode, out, errs)
	answer := "" // terminal input; "" = no terminal
	expectOutput := func(status int, want, wantCalls string, args ...string) string {
		t.Helper()
		write("ledger", "")
		a, out, errs := clitest.PlainApp()
		if answer != "" {
			a.ReadLine = func() (string, error) { return answer, nil }
		}
		got := execute(t.Context(), a, append([]string{"--host", host}, args...))
		text, _ := os.ReadFile(ledger)
		gotCalls := strings.Join(slices.Sorted(slices.Values(strings.Fields(string(text)))), " ")
		if answer = ""; got != status || !strings.Contains(out.String()+errs.String(), want) || gotCalls != wantCalls {
			t.Errorf("coflux %s: status %d and calls %q, want %d, %q and %q:\n%s%s", strings.Join(args, " "), got, gotCalls, status, wantCalls, want, out, errs)
		}
		return out.String() + errs.String()
	}
	submitFailing := func(workflow string) string {
		t.Helper()
		id := gjson.Get(run(t, host, "submit", "--no-wait", "-o", "json", workflow, "3"), "runId").String()
		a, _, _ := clitest.PlainApp()
		if status := execute(t.Context(), a, []string{"--host", host, "runs", "inspect", "--wait", id}); status != 1 {
			t.Fatalf("run %s: exit status %d", id, status)
		}
		return id
	}
	shop := filepath.Join(dir, "shop")
	run(t, host, "deploy", shop)

	id := submitFailing("shop/bill")
	answer = "n\n"
	expectOutput(1, "is a batch", "", "runs", "rerun", id+":2")
	expectOutput(1, "down", "1", "runs", "rerun", id)
	expectOutput(0, "charge, is running with the new arguments", "10", "runs", "repair", id, "--arg", "1=10")
	expectOutput(0, "12", "", "runs", "result", id)

	id = submitFailing("shop/many")
	expectOutput(2, "no step of its own", "", "runs", "repair", id, "--value", "20")

	id = submitFailing("shop/plain")
	expectOutput(2, "would run again", "", "runs", "repair", id, "--value", "20")
	expectOutput(0, "charge, now has the result that you provided", "0 2", "runs", "repair", id, "--value", "20", "--yes")
	expectOutput(0, "22", "", "runs", "result", id)

	id, otherID := submitFailing("shop/bill"), submitFailing("shop/bill")
	fixed := strings.NewReplacer("n in (1, 4)", "n == 4", "@task", "@task(timeout=600)").Replace(billing) // batches record their timeout
	expectOutput(1, "charge(1)", "1", "fix", id, "--dir", dir)
	expectOutput(2, "no local result", "", "fix", id, "--dir", dir, "--done", "--use-local-result")
	expectOutput(1, "down", "1", "fix", id+":1", "--dir", dir)
	expectOutput(1, "down", "1", "fix", id+":2", "--dir", dir)
	write("fix-"+id+"/code/shop.py", fixed)
	expectOutput(0, "reruns the step in the mesh", "1", "fix", id, "--dir", dir)
	answer = "\n"
	expectOutput(1, "nothing was changed", "", "fix", id, "--dir", dir, "--done")
	answer = "u\n"
	expectOutput(0, "has the result from this machine", "", "fix", id, "--dir", dir, "--done")
	expectOutput(0, "3", "", "runs", "result", id)
	expectOutput(0, "charge returned", "1", "fix", otherID, "--dir", dir, "--current")
	expectOutput(2, "or --yes to run it again", "", "fix", otherID, "--dir", dir, "--done")
	expectOutput(0, "side effects happen twice", "1", "fix", otherID, "--dir", dir, "--done", "--yes")

	answer = "n\n"
	expectOutput(1, "undoes a repair", "", "deploy", shop)
	expectOutput(2, "add --yes", "", "deploy", shop)
	expectOutput(0, "missing from your shop.py", "", "deploy", shop, "--yes")
	cancel()
	if code := <-exitCode; code != 0 {
		t.Errorf("status %d: %s", code, errs.String())
	}
}

// A timeout has no traceback to identify the item that timed out.
func TestParentBatchAfterTimeout(t *testing.T) {
	t.Parallel()
	var doc client.Run
	if err := json.Unmarshal([]byte(`{"steps": {
		"R:1": {"stepNumber": 1, "executions": {"1": {"children": [{"stepId": "R:2"}], "result": {"type": "error",
			"error": {"type": "coflux._errors.ExecutionTimeout", "message": "execution timed out: slow took longer than its timeout of 1s"}}}}},
		"R:2": {"stepNumber": 2, "target": "slow", "items": 4, "executions": {"1": {"failedItems": 1}}}}}`), &doc); err != nil {
		t.Fatal(err)
	}
	if got := control.ParentBatch(&doc, doc.Steps["R:1"]); got != doc.Steps["R:2"] {
		t.Errorf("got %+v", got)
	}
}
