//go:build e2e

package faults

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const shopModuleSource = `
import dataclasses, datetime, os, pathlib, time
from coflux import asset, task, workflow

HERE = os.path.dirname(os.path.abspath(__file__))


@dataclasses.dataclass
class Order:
    number: int
    day: datetime.date


class SoldOut(Exception):
    def __init__(self, order, left):
        super().__init__(f"{left} left")
        self.order = order


@task()
def pack(order):
    if order.number == 13:
        raise SoldOut(order, 0)
    return order


@workflow()
def ship(order: Order, *, who="nobody"):
    while not os.path.exists(os.path.join(HERE, "gate-" + who)):
        time.sleep(0.01)
    return pack(order), who


@workflow()
def pages(*names: str):
    for name in names:
        pathlib.Path(name).write_text(name)
    return asset()
`

// shopClient is a program that uses the client. It waits for a line on stdin before it fetches the
// results.
const shopClient = `
import asyncio, datetime, sys
import coflux, shop

client = coflux.Client(sys.argv[1])
orders = [shop.Order(number, datetime.date(2026, 12, number)) for number in (7, 13)]
runs = [client.submit("shop/ship", order, who="Joe") for order in orders]
print(*(run.id for run in runs), flush=True)
sys.stdin.readline()
assert runs[0].result(60) == (orders[0], "Joe"), runs[0].result()
try:
    runs[1].result(60)
except shop.SoldOut as exc:
    assert exc.order == orders[1] and "in pack(Order(" in str(exc.__cause__) and ":2, on node" in str(exc.__cause__), exc.__cause__
else:
    raise AssertionError("no exception")


async def main():
    return await asyncio.gather(*[await client.asubmit("shop/ship", orders[0], who="Joe") for _ in range(5)])


assert asyncio.run(main()) == 5 * [(orders[0], "Joe")]
site = client.submit(shop.pages.with_retries(1), "a", "b").result(60)
assert {name: path.read_text() for name, path in site.restore(at=sys.argv[2]).items()} == {"a": "a", "b": "b"}
try:
    client.submit("shop/shop")
except LookupError as exc:
    print(exc)
`

// TestProgramsSurviveNodeFailure checks that a program fails over to another node when its
// configured node dies, and that it receives values and exceptions just as a calling task would.
func TestProgramsSurviveNodeFailure(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", shopModuleSource)
	m.Add() // this node runs no tasks, so no work is lost when it is killed
	m.Add("--repo", "shop")
	m.Add("--repo", "shop")
	m.Ready()
	sdk := e2e.Source("pyexec/sdk")
	program := exec.CommandContext(t.Context(), "python3", "-c", shopClient, m.Nodes[0].Host(), t.TempDir())
	program.Env = append(os.Environ(), "PYTHONPATH="+sdk+string(filepath.ListSeparator)+m.Code, "PYTHONDONTWRITEBYTECODE=1")
	var stderr bytes.Buffer
	program.Stderr = &stderr
	stdin, err := program.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := program.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	if !lines.Scan() || len(strings.Fields(lines.Text())) != 2 {
		t.Errorf("the program submitted %q", lines.Text())
	}
	m.Nodes[0].HardKill()
	m.OpenGate("Joe")
	if _, err := stdin.Write([]byte("continue\n")); err != nil {
		t.Error(err)
	}
	if want := `workflow "shop/shop" does not exist: did you mean shop/ship?`; !lines.Scan() || lines.Text() != want {
		t.Errorf("the program printed %q, want %q", lines.Text(), want)
	}
	if err := program.Wait(); err != nil {
		t.Errorf("%v\n%s", err, &stderr)
	}
}
