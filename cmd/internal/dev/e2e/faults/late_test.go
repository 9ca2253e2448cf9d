//go:build e2e

package faults

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const shippingFlows = `
import os
import time

from coflux import task, workflow


@task(once="ship:{order}", requires={"far": True})
def ship(order):
    with open(LEDGER, "a") as ledger:
        print(order, file=ledger)
    while not os.path.exists(LEDGER + ".due"):
        time.sleep(0.05)
    return "x" * 300_000


@workflow(durable=True)
def order(order):
    return len(ship(order))
`

// startShipping starts a node with short leases. It also returns the arguments for the workers that ship.
func startShipping(t *testing.T, source, ledger string) (*e2e.Mesh, *e2e.Node, []string) {
	t.Helper()
	m := e2e.NewMesh(t)
	m.Write("shipping.py", strings.ReplaceAll(source, "LEDGER", strconv.Quote(ledger)))
	n := m.Add("--repo", "shipping")
	m.Ready()
	n.ExpectCLI("", "nodes", "lease", "15s")
	return m, n, []string{"--path", m.Code, "--provides", "far", "--concurrency", "2", "shipping"}
}

// A worker hangs while two shipments finish, for longer than the mesh waits. Their results are blobs.
func TestLateResultsOfWorker(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	m, n, arguments := startShipping(t, shippingFlows, s.ledger)
	worker := m.LaunchWorker(n.Host(), "worker.log", arguments...)
	runs := map[string]string{}
	for _, order := range []string{"a", "b"} {
		runs[order] = e2e.SubmitNoWait(n, "shipping/order", order)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if data, _ := os.ReadFile(s.ledger); len(data) < 4 {
			return "the shipments have not started"
		}
		return ""
	})
	worker.Signal(t, syscall.SIGSTOP)
	defer worker.Signal(t, syscall.SIGCONT)
	s.makeDue("due")
	m.LaunchWorker(n.Host(), "second.log", arguments...)
	n.AwaitMention("2 unknown outcomes (2 in runs that are counted as failures)", "failures")
	n.ExpectCLI("", "once", "record", "--value", `"other"`, "ship:b")
	worker.Signal(t, syscall.SIGCONT)

	n.AwaitMention("succeeded", "once", "inspect", "ship:a")
	n.ExpectResult(runs["a"], "300000")
	n.AwaitMention("keeps another result", "failures")
	n.ExpectCLI("", "failures", "dismiss", runs["b"]+":2")
	if o := n.CLI("failures"); strings.Contains(o.Stdout, "arrived late") {
		t.Error(o)
	}
	s.expectCharges("a", "b")
}

const waitingFlows = `
import os
import time

from coflux import task, workflow


def note(order):
    with open(LEDGER, "a") as ledger:
        print(order, file=ledger)


@task(once="ship:{order}", requires={"far": True})
def ship(order):
    if order == "early":
        note(order)
    print("the parcel is packed")
    while not os.path.exists(LEDGER + ".due"):
        time.sleep(0.05)
    if order == "late":
        note(order)
    return order


@workflow(durable=True)
def order(order):
    return ship(order)
`

// A worker is frozen until its two shipments are killed. Only one of them has done anything by then.
func TestKillBeforeEffectNeedsNoOperator(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	m, n, arguments := startShipping(t, waitingFlows, s.ledger)
	worker := m.LaunchWorker(n.Host(), "worker.log", arguments...)
	runs := map[string]string{}
	for _, order := range []string{"early", "late"} {
		runs[order] = e2e.SubmitNoWait(n, "shipping/order", order)
		n.AwaitMention("the parcel is packed", "logs", runs[order])
	}
	worker.Signal(t, syscall.SIGSTOP)
	defer worker.Signal(t, syscall.SIGCONT)
	m.LaunchWorker(n.Host(), "second.log", arguments...)
	n.AwaitMention("2 unknown outcomes", "failures")
	s.makeDue("due")
	worker.Signal(t, syscall.SIGCONT)

	n.AwaitMention("succeeded", "once", "inspect", "ship:late")
	n.ExpectResult(runs["late"], `"late"`)
	n.AwaitMention("unknown", "once", "inspect", "ship:early")
	s.expectCharges("early", "late")
}

func TestWorkerOutlastsFreezeOfOnlyNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	m.StartWorker(n.Host())
	m.AwaitAgents(n, 1)
	run := m.SubmitWithRetries(n, 3, "single", "a", "a")
	m.AwaitStart("a")
	n.Signal(t, syscall.SIGSTOP)
	time.Sleep(20 * time.Second)
	n.Signal(t, syscall.SIGCONT)
	expectOneAttempt(m, run, "a")
}
