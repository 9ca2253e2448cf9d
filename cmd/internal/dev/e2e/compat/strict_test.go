//go:build e2e

package compat

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const monthEnd = `
import os, uuid
import coflux
from coflux import Retries, task, workflow


@task(memo=False)
def log_in():
    return uuid.uuid4().hex


@task
def post(log, entry):
    with open(log, "a") as file:
        print(entry, file=file)


@task
def close_books(log, token):
    post(log, "rent")
    if not os.path.exists(log + ".failed"):
        open(log + ".failed", "w").close()
        raise ConnectionError


@workflow(strict=True, retries=Retries(1, backoff=(0, 0)))
def retried(log):
    close_books(log, log_in())
    coflux.wait_for_event("signed", timeout=None)
    post(log, "signed")


@workflow(strict=True)
def failed(log):
    close_books(log, log_in())
`

// Version 0.6.0 repeated a failed call with a new token. A run that has done so continues, and
// one that would do so now stops.
func TestNewTokenInRunsInFlight(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Program = buildFormat8Node(t)
	m.Write("books.py", monthEnd)
	n := m.Add("--repo", "books", "--python", formatPython())
	m.Ready()
	retriedLog := filepath.Join(m.Dir, "retried")
	failedLog := filepath.Join(m.Dir, "failed")
	retried := e2e.SubmitNoWait(n, "books/retried", retriedLog)
	failed := e2e.SubmitNoWait(n, "books/failed", failedLog)
	n.AwaitFailure(failed, "ConnectionError")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.EffectsIn(retriedLog) != "rent, rent" {
			return "the retry has not posted"
		}
		return ""
	})
	n.AwaitOutput(retried, "events", "list", "signed")
	restartWith(filepath.Join(e2e.Bin, "coflux-node"), n)

	n.ExpectCLI("", "events", "send", "signed", "true")
	m.AwaitValue(n, retried)
	n.ExpectFailure("(?s)log_in has memo=False.*--reuse", "runs", "rerun", failed)
	n.ExpectCLI("", "runs", "rerun", failed, "--reuse", failed+":3")
	for log, want := range map[string]string{retriedLog: "rent, rent, signed", failedLog: "rent"} {
		if got := e2e.EffectsIn(log); got != want {
			t.Errorf("%s has the effects %q, want %q", log, got, want)
		}
	}
}
