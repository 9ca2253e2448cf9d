//go:build e2e

package faults

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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

@workflow(durable=True, concurrency=ACCOUNT)
def withdraw(account):
    return check_and_pay(account, lambda: wait_at_gate(account))

@workflow(durable=True, concurrency=ACCOUNT)
def locking(account):
    return check_and_pay(account, lambda: wait_without_process(account))

@workflow(durable=True, concurrency={"account:{account}": 2})  # not a lock
def releasing(account):
    return check_and_pay(account, lambda: wait_without_process(account))
`

func submitWithdrawal(n *e2e.Node, workflow, account string) (run string) {
	return e2e.Document[struct{ RunID string }](n, "submit", workflow, `"`+account+`"`, "--no-wait").RunID
}

// TestLimitsSurviveNodeLoss submits two withdrawals from each of two accounts, and kills a node
// while the first ones are between their check and their payment: one on that node, and one in a
// wait without a process.
func TestLimitsSurviveNodeLoss(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("withdrawals.py", withdrawalsModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "withdrawals")
	}
	m.Ready()
	n := m.Nodes[0]
	running := submitWithdrawal(n, "withdrawals/withdraw", "a")
	waiting := submitWithdrawal(n, "withdrawals/locking", "b")
	victim := m.NodeOfEffect(m.AwaitStart("a"))
	n.AwaitMention("Meanwhile, it keeps the concurrency limit 'account:b'", "why", waiting)
	late := []string{submitWithdrawal(n, "withdrawals/withdraw", "a"), submitWithdrawal(n, "withdrawals/locking", "b")}
	n.AwaitMention(waiting+":1 has no process, but keeps the limit", "why", late[1])

	victim.HardKill()
	n = m.Others(victim)[0]
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if started, _ := m.Counts(); started["a"] < 2 {
			return "no withdrawal from account a has started since the kill"
		}
		return ""
	})
	m.OpenGate("a")
	for range 2 {
		n.ExpectCLI("", "events", "send", "b", "1")
	}
	for run, want := range map[string]string{running: `"paid"`, waiting: `"paid"`, late[0]: `"refused"`, late[1]: `"refused"`} {
		if got := m.Value(n, run); got != want {
			t.Errorf("run %s returned %s, want %s", run, got, want)
		}
		if out := n.ExpectCLI("", "runs", "inspect", run); strings.Contains(out, "released") {
			t.Errorf("run %s has a warning:\n%s", run, out)
		}
	}
	n.AwaitMention("releasing released the concurrency limit 'account:c' while it waits", "runs", "inspect", submitWithdrawal(n, "withdrawals/releasing", "c"))
}
