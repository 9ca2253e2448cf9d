package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// withdrawalsModule has workflows that check a balance of 100 and pay 100, under a limit of 1 for
// each account.
const withdrawalsModule = `
import os
import coflux, flows
from coflux import task, workflow

@task
def balance(account):
    return 0 if os.path.exists(os.path.join(flows.HERE, "paid-" + account)) else 100

@task
def pay(account):
    open(os.path.join(flows.HERE, "paid-" + account), "w").close()

def check_and_pay(account, pause):
    if balance(account) < 100:
        return "refused"
    pause()
    pay(account)
    return "paid"

def wait_at_gate(account):
    flows.effect("start", account)
    flows.wait_for_gate(account)

def wait_without_process(account):
    with coflux.suspense(0):
        coflux.wait_for_event(account)

ACCOUNT = {"account:{account}": 1}

@workflow(durable=True, strict=True, concurrency=ACCOUNT)
def withdraw(account):
    return check_and_pay(account, lambda: wait_at_gate(account))

@workflow(durable=True, strict=True, concurrency=ACCOUNT)
def releasing(account):
    return check_and_pay(account, lambda: wait_without_process(account))
`

// keepingModule is separate, because older versions cannot import it.
const keepingModule = `
from coflux import workflow
from withdrawals import ACCOUNT, check_and_pay, wait_without_process

@workflow(durable=True, strict=True, concurrency=ACCOUNT, keep_limits=True)
def locking(account):
    return check_and_pay(account, lambda: wait_without_process(account))

@workflow(durable=True, concurrency=ACCOUNT, keep_limits=False)
def throttled(account):
    return check_and_pay(account, lambda: wait_without_process(account))
`

func (n *node) submitWithdrawal(workflow, account string) (run string) {
	return document[struct{ RunID string }](n, "submit", workflow, `"`+account+`"`, "--no-wait").RunID
}

// awaitMention waits until the output of a command contains want.
func (n *node) awaitMention(want string, args ...string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if o := n.cli(args...); !strings.Contains(strings.Join(strings.Fields(o.stdout), " "), want) {
			return "the output does not contain " + want + ":\n" + o.String()
		}
		return ""
	})
}

// TestLimitsSurviveNodeLoss submits two withdrawals from each of two accounts, and kills a node
// while the first ones are between their check and their payment: one on that node, and one in a
// wait without a process.
func TestLimitsSurviveNodeLoss(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("withdrawals.py", withdrawalsModule)
	m.write("keeping.py", keepingModule)
	for range 3 {
		m.add("--repo", "flows", "--repo", "withdrawals", "--repo", "keeping")
	}
	m.ready()
	n := m.nodes[0]
	running, waiting := n.submitWithdrawal("withdrawals/withdraw", "a"), n.submitWithdrawal("keeping/locking", "b")
	victim := m.nodeOfEffect(m.awaitStart("a"))
	n.awaitMention("Meanwhile, it keeps the concurrency limit 'account:b'", "why", waiting)
	late := []string{n.submitWithdrawal("withdrawals/withdraw", "a"), n.submitWithdrawal("keeping/locking", "b")}
	n.awaitMention(waiting+":1 has no process, but keeps the limit", "why", late[1])

	victim.hardKill()
	n = m.others(victim)[0]
	await(t, waitTimeout, func() string {
		if started, _ := m.counts(); started["a"] < 2 {
			return "no withdrawal from account a has started since the kill"
		}
		return ""
	})
	m.openGate("a")
	for range 2 {
		n.expectCLI("", "events", "send", "b", "1")
	}
	for run, want := range map[string]string{running: `"paid"`, waiting: `"paid"`, late[0]: `"refused"`, late[1]: `"refused"`} {
		if got := m.value(n, run); got != want {
			t.Errorf("run %s returned %s, want %s", run, got, want)
		}
		if out := n.expectCLI("", "runs", "inspect", run); strings.Contains(out, "released") {
			t.Errorf("run %s has a warning:\n%s", run, out)
		}
	}
	n.awaitMention("releasing released the concurrency limit 'account:c' while it waits", "runs", "inspect", n.submitWithdrawal("withdrawals/releasing", "c"))
}

// TestKeepLimitsWithOlderNode checks that a mesh with a node of the last release refuses only
// keep_limits=True.
func TestKeepLimitsWithOlderNode(t *testing.T) {
	t.Parallel()
	slow(t)
	commit := baseline(t)[from9a33083f+1]
	m := newMesh(t)
	m.write("withdrawals.py", withdrawalsModule)
	m.write("keeping.py", keepingModule)
	m.program = buildNode(t, checkout(t, commit), commit)
	m.add("--repo", "flows")
	m.program = filepath.Join(bin, "coflux-node")
	for range 2 {
		m.add("--repo", "flows", "--repo", "withdrawals", "--repo", "keeping")
	}
	m.ready()
	n := m.nodes[1]
	refused := n.submitWithdrawal("keeping/locking", "a")
	if r, err := m.result(n, refused, waitTimeout); err != nil || !strings.Contains(string(r.Raw), "keep_limits= requires version 0.3.0") {
		t.Errorf("the run with keep_limits=True ended as %+v, %v", r, err)
	}
	for account, workflow := range map[string]string{"b": "keeping/throttled", "c": "withdrawals/releasing"} {
		run := n.submitWithdrawal(workflow, account)
		n.awaitMention("event", "why", run)
		n.expectCLI("", "events", "send", account, "1")
		if got := m.value(n, run); got != `"paid"` {
			t.Errorf("%s returned %s", workflow, got)
		}
	}
}
