//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// Each "<old|new>" is an edit. Price cannot be migrated, and Cursor can.
const changedClassesModule = `
import os, time
from dataclasses import dataclass, field

import coflux
from coflux import task, workflow


@dataclass(frozen=True, slots=True)
class Price:
    <|discount: int>
    net: int


@dataclass(slots=True)
class Cursor:
    <|seen: list = field(default_factory=list)>
    page: int = 0


def note(text):
    with open(LOG, "a") as file:
        print(text, file=file)


@task(cache=coflux.Cache(code=False))
def price(net):
    note(f"price{net}")
    <|while net == 1 and open(LOG).read().count("price2") != 2: time.sleep(0.01)>
    return Price(<|0, >net)


@workflow(cache=coflux.Cache(code=False))
def offer():
    note("offer")
    return Price(<|0, >3)


@task
def charge(name, value):
    note(name)


@task
def first_page():
    return Cursor(page=7)


@task(retries=1)
def reserve(net):
    note("reserve")
    return Price(<|0, >net)


@workflow(durable=True, strict=True)
def total():
    handle = price.submit(100)
    charge("handle", handle)
    prices = [handle.result(), *price.map([1, 2]), offer()]
    if not os.path.exists(marker := LOG + coflux.current().run_id):
        open(marker, "w").close()
        coflux.suspend()
    return sum(p.net for p in prices)


@workflow
def advance():
    state = coflux.State("cursor", default=Cursor())
    cursor = state.get()
    cursor.page += 1
    state.set(cursor)
    return cursor.page<| + len(cursor.seen)>


@workflow
def remember():
    state = coflux.State("last")
    state.get()
    state.set(Price(<|0, >1))


@workflow(durable=True, strict=True)
def migrated():
    charge("result", first_page())
    coflux.send_event("page", first_page())
    charge("event", coflux.wait_for_event("page"))
    return paginate()


@task
def paginate():
    saved = coflux.Checkpoint("saved", default=None)
    if saved.get() is None:
        saved.set(Cursor(page=8))
    charge("checkpoint", saved.get())
    <raise RuntimeError("unfinished")|return saved.get().seen>


@workflow(durable=True)
def used_hit():
    charge("used", price(100))
    <raise RuntimeError("unfinished")|>


@workflow(durable=True)
def batched():
    reserve.map([1, 2], chunksize=2, return_exceptions=True)
    <raise RuntimeError("unfinished")|>
`

// TestChangedClasses deploys new classes under stored values. In the new version, price(1) waits
// for price(2), so their misses must run in parallel.
func TestChangedClasses(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--concurrency", "4")
	m.Ready()
	log := filepath.Join(t.TempDir(), "log")
	deploy := func(version string) {
		m.Write("orders.py", strings.ReplaceAll(editPattern.ReplaceAllString(changedClassesModule, version), "LOG", `"`+log+`"`))
		n.ExpectCLI("", "deploy", m.Code)
		m.FindWorkspace()
	}
	expect := func(run, want string) {
		t.Helper()
		got, err := n.Client.AwaitRun(t.Context(), m.Workspace, run, e2e.WaitTimeout)
		if err != nil || got.Result == nil || !strings.Contains(string(got.Result.Raw), want) {
			t.Fatalf("want %s (%v):\n%s", want, err, n.ExpectCLI("", "runs", "inspect", run))
		}
	}
	deploy("${1}")
	n.ExpectCLI("106", "submit", "--result", "orders/total")
	n.ExpectCLI("1", "submit", "--result", "orders/advance")
	n.ExpectCLI("", "submit", "--result", "orders/remember")
	reruns := map[string]string{}
	for name, want := range map[string]string{
		"migrated": `"data":[]`,
		"used_hit": "the result of price cannot be read: the class orders.Price has the field 'discount'",
		"batched":  "the result of reserve cannot be read",
	} {
		run := e2e.SubmitNoWait(n, "orders/"+name)
		expect(run, "unfinished")
		reruns[run] = want
	}

	deploy("${2}")
	for run, want := range reruns {
		n.ExpectCLI("", "runs", "rerun", run, "--no-wait")
		expect(run, want)
	}
	for range 2 {
		n.ExpectCLI("106", "submit", "--result", "orders/total")
	}
	n.ExpectCLI("2", "submit", "--result", "orders/advance")
	expect(e2e.SubmitNoWait(n, "orders/remember"), "Give 'discount' a default, or replace the value with 'coflux state set last VALUE'")
	text, err := os.ReadFile(log)
	m.Must(err)
	for line, want := range map[string]int{"price100": 2, "price1": 2, "price2": 2, "offer": 2, "handle": 3,
		"result": 1, "event": 1, "checkpoint": 1, "used": 1, "reserve": 2} {
		if got := strings.Count(string(text), line+"\n"); got != want {
			t.Errorf("%s has run %d times, want %d", line, got, want)
		}
	}
}
