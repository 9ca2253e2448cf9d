//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const annotatedModule = `
import os
from datetime import date
from decimal import Decimal
from typing import TypedDict

from coflux import File, task, workflow


class Status(TypedDict):
    paid: bool


def failing(name, kind):
    def fail(x: int):
        raise ValueError("no answer")

    fail.__annotations__["return"] = kind
    return task(name=name)(fail)


KINDS = {"flag": bool, "amount": Decimal, "day": date, "text": str, "status": Status}
TASKS = {name: failing(name, kind) for name, kind in KINDS.items()}


@workflow()
def call(name: str):
    return repr(TASKS[name](1))


@task(once="booking")
def book() -> date:
    os.kill(os.getpid(), 9)


@workflow()
def booked():
    return repr(book())


@task()
def parse(sales: File):
    return int(sales.read_text())


@workflow()
def load(sales: File):
    return f"loaded {parse(sales)}"
`

func TestProvidedResultsHaveTheirTypes(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("annotated.py", annotatedModule)
	n := m.Add("--repo", "annotated")
	m.Ready()
	for _, c := range []struct {
		task    string
		refused []string
		value   string
		want    string
	}{
		{"flag", []string{"no", `"false"`, "0"}, "False", `^"False"$`},
		{"amount", []string{"much"}, "1.10", `Decimal\('1.10'\)`},
		{"day", []string{"5.1.2027"}, "2027-01-05", `datetime.date\(2027, 1, 5\)`},
		{"text", nil, "123", `'123'`},
		{"text", nil, "null", `^"None"$`},
	} {
		run := e2e.SubmitNoWait(n, "annotated/call", c.task)
		n.AwaitFailure(run, "no answer")
		for _, value := range c.refused {
			n.ExpectFailure("the result of "+c.task+" must be", "runs", "repair", run, "--value", value)
		}
		n.ExpectFailure("the argument x of "+c.task+" must be", "runs", "repair", run, "--arg", "1=abc")
		n.ExpectCLI("", "runs", "repair", run, "--value", c.value)
		n.ExpectOutcome(run, c.want)
	}

	// The node has no schema for this type, so the caller refuses the value.
	run := e2e.SubmitNoWait(n, "annotated/call", "status")
	n.AwaitFailure(run, "no answer")
	n.ExpectFailure("is not a valid Status", "runs", "repair", run+":2", "--value", `{"paid": "no"}`)
	n.ExpectCLI("", "runs", "repair", run+":2", "--value", `{"paid": false}`)
	n.ExpectOutcome(run, `{'paid': False}`)

	run = e2e.SubmitNoWait(n, "annotated/booked")
	n.AwaitFailure(run, "")
	n.ExpectFailure("the result of book must be", "failures", "resolve", run+":2", "--value", "no")
	n.ExpectCLI("", "failures", "resolve", run+":2", "--value", "2027-01-05")
	n.ExpectOutcome(run, `datetime.date\(2027, 1, 5\)`)
	n.ExpectOutcome(e2e.SubmitNoWait(n, "annotated/booked"), `datetime.date\(2027, 1, 5\)`) // from the key
}

func TestFilesInRepairsAndSchedules(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("annotated.py", annotatedModule)
	for name, content := range map[string]string{"bad.txt": "many", "one.txt": "1", "two.txt": "2", "six.txt": "6"} {
		m.Must(os.WriteFile(filepath.Join(m.Dir, name), []byte(content), 0o600))
	}
	n := m.Add("--repo", "annotated")
	m.Ready()
	run := e2e.SubmitNoWait(n, "annotated/load", "bad.txt")
	n.AwaitFailure(run, "invalid literal")
	n.ExpectCLI("", "runs", "repair", run, "--arg", "sales=one.txt")
	n.ExpectOutcome(run, "loaded 1")

	set := []string{"schedules", "set", "yearly", "annotated/load", "--every", "365d"}
	n.ExpectOutput(0, "(?i)created", append(set, "two.txt")...)
	n.ExpectOutput(0, "(?i)unchanged", append(set, "two.txt")...)
	n.ExpectOutput(0, "(?i)updated", append(set, "six.txt")...)
	n.ExpectCLI("six.txt", "schedules", "inspect", "yearly")

	backup := filepath.Join(t.TempDir(), "backup")
	restored := e2e.NewMesh(t)
	restored.Write("annotated.py", annotatedModule)
	n.ExpectCLI("", "history", "prune")
	n.ExpectCLI("^Saved", "backup", "save", backup)
	n.HardKill()
	n.ExpectCLI("^Restored", "backup", "restore", backup, "--data-dir", filepath.Join(restored.Dir, "n1"))
	n = restored.Add("--repo", "annotated")
	restored.Ready()
	n.ExpectCLI("", "resume")
	n.ExpectOutcome(e2e.Document[struct{ RunID string }](n, "schedules", "run", "yearly").RunID, "loaded 6")
}
