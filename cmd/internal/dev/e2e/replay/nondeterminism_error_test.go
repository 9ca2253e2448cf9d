//go:build e2e

package replay

import (
	"os/exec"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const stoppedModule = `
import os, uuid
from pathlib import Path

import coflux
from coflux import task, workflow


@task
def transfer(reference):
    pass


@workflow(durable=True, strict=True)
def pay(name):
    transfer(uuid.uuid4().hex)
    marker = Path(__file__).with_name(name)
    if not marker.exists():
        marker.touch()
        os.kill(os.getpid(), 9)


@workflow
def propagates(name):
    pay(name)


@workflow
def catches(name):
    try:
        pay(name)
    except coflux.NondeterminismError as error:
        return error.error_type
`

const stoppedClient = `
import sys
import coflux

client = coflux.Client(sys.argv[1])
assert client.submit("stopped/catches", "a").result() == "NondeterminismError"
for workflow in ("pay", "propagates"):
    try:
        client.submit("stopped/" + workflow, workflow).result()
    except coflux.NondeterminismError as error:
        assert isinstance(error, coflux.ExecutionError) and "not deterministic" in str(error)
    else:
        sys.exit(workflow + " was not stopped")
`

func TestCallersCatchNondeterminismError(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("stopped.py", stoppedModule)
	n := m.Add("--repo", "stopped")
	m.Ready()
	sdk := e2e.Source("pyexec/sdk")
	cmd := exec.CommandContext(t.Context(), "python3", "-B", "-c", stoppedClient, n.Host())
	cmd.Dir, cmd.Env = m.Dir, append(e2e.Environment(), "PYTHONPATH="+sdk)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
