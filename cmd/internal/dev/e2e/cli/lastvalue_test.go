//go:build e2e

package cli

import (
	"os/exec"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const lastValueFlows = `
import os
import coflux

def large():
    return [os.urandom(100_000), os.urandom(2_000_000)]

def size(value):
    return sum(map(len, value))

class Refused(Exception):
    pass

checkpoint, state = coflux.Checkpoint("last"), coflux.State("last")

@coflux.task
def identity(value):
    return value

@coflux.task
def items():
    for _ in range(3):
        yield large()

@coflux.task(retries=1)
def saves():
    if checkpoint.get() is None:
        checkpoint.set(large())
        raise Refused()
    return checkpoint.get()

@coflux.task
def ends_with(way):
    if way == "argument":
        return identity.submit(large())
    if way == "event":
        return coflux.send_event("last", large())
    if way == "exception":
        raise Refused("reason", large())
    if way == "file in exception":
        (file := coflux.File("report")).write_bytes(b"".join(large()))
        raise Refused(file)
    return large()

@coflux.workflow
def sets():
    state.set(large())

@coflux.workflow
def asks():
    coflux.Prompt("Is {value} right?").submit(value=large())

@coflux.workflow
def refuses():
    ends_with("file in exception")

@coflux.workflow
def check():
    sizes = set()
    for _ in range(3):
        for buffer in (None, 50, 0):
            sizes.add(sum(map(size, items.with_streams(coflux.Streams(buffer=buffer))())) // 3)
        sizes.add(size(ends_with("result")))
        sizes.add(size(ends_with("argument").result()))
        sizes.add(size(saves()))
        ends_with("event")
        sizes.add(size(coflux.wait_for_event("last")))
        sets()
        sizes.add(size(state.peek()))
        asks()
        try:
            ends_with("exception")
        except Refused as exc:
            assert exc.args[0] == "reason"
        else:
            assert False
        try:
            ends_with("file in exception")
        except Refused as exc:
            sizes.add(len(exc.args[0].read_bytes()))
    return list(sizes)
`

const lastValueClient = `
import coflux, last
try:
    coflux.Client().submit(last.refuses).result()
except last.Refused as exc:
    print(len(exc.args[0].read_bytes()))
`

// Each way in which a value leaves a process works if the process exits right afterward.
func TestLargeValueAsLastAction(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("last.py", lastValueFlows)
	n := m.Add("--repo", "flows", "--repo", "last")
	m.Ready()
	n.ExpectResult(e2e.SubmitNoWait(n, "last/check"), "[2100000]")

	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", lastValueClient)
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk")+":"+m.Code)
	if out, err := python.CombinedOutput(); err != nil || string(out) != "2100000\n" {
		t.Errorf("the client did not get the file of an exception: %v\n%s", err, out)
	}
}
