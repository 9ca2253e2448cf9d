//go:build e2e

package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// outageModule takes the file of effects, whether it is broken, and a comment.
const outageModule = `
from coflux import Checkpoint, Retries, task, workflow

BROKEN = %[2]s  # %[3]s
HOURLY = Retries(5, backoff=(3600, 3600))
offset = Checkpoint("offset", default=0)

def deliver(what):
    if BROKEN:
        raise KeyError("receipts")
    with open(%[1]q, "a") as log:
        print(what, file=log)

@workflow(retries=HOURLY)
def receipt():
    deliver("receipt")

@task(retries=HOURLY)
def send(what):
    deliver(what)

@workflow(durable=True)
def dunning(name):
    send(name + " 1")
    send(name + " 2")

@workflow
def newsletter():
    send.map([f"item {i}" for i in range(4)], chunksize=4)

@workflow(durable=True)
def different():
    send("new" if BROKEN else "old")

@task(retries=HOURLY, once="charge:{n}" if BROKEN else "pay:{n}")
def charge(n):
    deliver("charge")

@workflow
def billing():
    charge(1)

@workflow(retries=HOURLY)
def export():
    offset.set(1)
    deliver("export")
`

type outage struct {
	*testing.T
	m *e2e.Mesh
	n *e2e.Node
}

// newOutage starts a mesh, and uses a node that is not the leader if there is one.
func newOutage(t *testing.T, nodes int) outage {
	m := e2e.StartMesh(t, nodes)
	m.Write("effects", "")
	return outage{t, m, append(m.Others(m.Leader()), m.Leader())[0]}
}

func (o outage) deploy(broken, comment string) {
	source := fmt.Sprintf(outageModule, o.m.Code+"/effects", broken, comment)
	dir := o.m.WriteProject("shop", map[string]string{"jobs.py": source})
	o.n.ExpectCLI("", "deploy", "--change-key=jobs/charge", dir)
}

func (o outage) awaitRetries(want int) (groups []client.FailureGroup) {
	e2e.Await(o.T, e2e.WaitTimeout, func() string {
		calls := 0
		groups = e2e.Document[client.Failures](o.n, "failures").Retrying
		for _, g := range groups {
			calls += g.Retries.Calls
		}
		if calls != want {
			return fmt.Sprintf("%d calls are retrying, not %d", calls, want)
		}
		return ""
	})
	return groups
}

func (o outage) awaitEffects(want ...string) {
	e2e.Await(o.T, e2e.WaitTimeout, func() string {
		if got := slices.Sorted(strings.Lines(o.m.Read("effects"))); strings.Join(got, "") != strings.Join(want, "\n")+"\n" {
			return fmt.Sprintf("the effects are %q", got)
		}
		return ""
	})
}

// TestRollbackEndsOutage has a bad deploy and an unrelated one after it.
func TestRollbackEndsOutage(t *testing.T) {
	t.Parallel()
	o := newOutage(t, 3)
	o.deploy("False", "")
	o.deploy("True", "")
	for _, workflow := range []string{"receipt", "newsletter", "different", "billing", "export"} {
		e2e.SubmitNoWait(o.n, "jobs/"+workflow)
	}
	o.awaitRetries(8) // the deploy would move queued runs
	o.deploy("True", "unrelated")
	e2e.SubmitNoWait(o.n, "jobs/dunning", `"dunning"`)
	for _, g := range o.awaitRetries(9) {
		if g.ErrorType != "KeyError" || g.Target != "dunning" && g.RollbackTo != 1 {
			t.Errorf("%+v", g)
		}
	}
	o.n.ExpectCLI(`jobs/newsletter +0 +1 .* shop@2 +KeyError: 'receipts' in send\("item`, "failures")
	o.n.ExpectCLI(`jobs/receipt .* queued, retrying .*KeyError`, "runs", "list", "--status=retrying")
	o.n.ExpectCLI("No runs found", "failures", "retry", "--all", "--yes")

	o.n.ExpectFailure("omit it or --keep-queued", "rollback", "shop", "--move-started", "--keep-queued")
	rollback := []string{"rollback", "shop", "--to=1", "--move-started=false", "--change-key=jobs/charge"}
	started := e2e.Document[client.Deployed](o.n, rollback...).Started
	if started == nil || started.Movable != 6 || !slices.Equal(started.Versions, []int{2, 3}) {
		t.Fatalf("%+v", started)
	}
	for _, reason := range []string{"3 runs could not be moved", "another once= key", "has a checkpoint", "does not match"} {
		o.n.ExpectFailure(reason, "rollback", "shop", "--move-started")
	}
	if d := e2e.Document[map[string]client.Deployment](o.n, "deployments")["shop"]; d.Version != 4 || len(d.Started.Staying) != 2 {
		t.Errorf("%+v", d)
	}
	o.n.ExpectCLI("^6 runs retried", "failures", "retry", "--status=retrying", "--yes")
	o.awaitEffects("dunning 1", "dunning 2", "item 0", "item 1", "item 2", "item 3", "new", "receipt")
	o.awaitRetries(2)

	o.deploy("False", "later")
	o.n.ExpectFailure("deployed after the rollback", "rollback", "shop", "--to=1", "--move-started")
	o.n.ExpectFailure("New runs use version 5 of shop\\.", "rollback", "shop", "--to=5", "--move-started")
}

func TestMovedRunTakesItsRetries(t *testing.T) {
	t.Parallel()
	o := newOutage(t, 1)
	o.deploy("True", "")
	e2e.SubmitNoWait(o.n, "jobs/dunning", `"dunning"`)
	group := o.awaitRetries(1)[0].ID
	o.deploy("False", "")
	o.n.ExpectCLI("^1 run moved", "runs", "move", "--workflow=dunning", "--yes")
	o.n.ExpectFailure("still retrying", "failures", "retry", group, "--yes")
	o.n.ExpectCLI("^1 run retried", "failures", "retry", group, "--status=retrying", "--yes")
	o.awaitEffects("dunning 1", "dunning 2")
}

func TestFixReachesRetryingRuns(t *testing.T) {
	t.Parallel()
	o := newOutage(t, 1)
	o.deploy("True", "")
	e2e.SubmitNoWait(o.n, "jobs/newsletter")
	o.awaitRetries(4)
	o.deploy("False", "")
	o.n.ExpectOutput(0, "coflux rollback shop --to 2 --move-started", "failures")
	o.n.ExpectOutput(0, `(?s)1 unfinished run will use .*New runs use version 2 of shop\.`, "rollback", "shop", "--to=2", "--move-started")
	o.n.ExpectCLI("^1 run retried", "failures", "retry", "--status=retrying", "--yes")
	o.awaitEffects("item 0", "item 1", "item 2", "item 3")
}

const bankModule = `
import os
import coflux

@coflux.workflow
def charge(customer: int):
    if os.path.exists(%q):
        raise ConnectionError("the bank is down")
`

func TestDeletedSuccessReopensNothing(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1, "--archive-after", "1s")
	n := m.Leader()
	n.ExpectCLI("", "deploy", "--yes", m.WriteProject("shop", map[string]string{"bank.py": fmt.Sprintf(bankModule, m.Code+"/down")}))
	m.Write("down", "")
	n.ExpectFailure("bank is down", "submit", "bank/charge", "1")
	n.ExpectFailure("bank is down", "submit", "bank/charge", "2", "--idempotency-key=january")
	if err := os.Remove(m.Code + "/down"); err != nil {
		t.Fatal(err)
	}
	n.ExpectCLI("", "submit", "bank/charge", "1")
	n.ExpectCLI("", "submit", "bank/charge", "2", "--idempotency-key=february")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) != 4 {
			return "the runs are not archived"
		}
		return ""
	})
	february := e2e.Document[client.RunPage](n, "runs", "list").Runs[0].RunID
	n.ExpectCLI("2 runs deleted", "runs", "delete", "--status=completed", "--yes")
	if failures := e2e.Document[client.Failures](n, "failures"); failures.Total != 1 || failures.Groups[0].Run.Arguments != "2" {
		t.Errorf("%+v", failures)
	}
	n.ExpectFailure("compare "+february, "failures", "retry", "--all", "--yes")
}
