//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// windowFlows loses the response to every request of an order's first generation. Each task logs
// the generations that it has sent.
const windowFlows = `
import os, time

import coflux
from coflux import Retries, task, workflow


def send(order, hangs=False):
    current = coflux.current()
    assert current.idempotency_key
    with open(os.path.join(os.environ["LOGS"], order), "a") as file:
        print("sent", current.generation, file=file)
    if current.generation > 1:
        return "paid"
    if hangs:
        time.sleep(600)
    raise ConnectionError("no response")


@task(once="charge:{order}", once_window="3s", retries=Retries(backoff=(3600, 3600)))
def charge(order):
    return send(order, hangs=order in ("cancelled", "outage"))


@task(once="debit:{order}", once_window="3s")
def debit(order):
    return send(order)


@task(once="transfer:{order}")
def transfer(order):
    return send(order)


@task(once="mail:{order}", once_window="1ms", retries=Retries(1, backoff=(0.1, 0.1)))
def mail(order):
    if coflux.current().attempt == 1:
        raise ConnectionError("refused")
    return "mailed"


@coflux.stub("shop", name="charge", retries=Retries(backoff=(3600, 3600)))
def charge_stub(order): ...


@workflow(strict=True)
def pay(name, order):
    return globals()[name].with_timeout("1h")(order)
`

type windowShop struct {
	*e2e.Node
	t    *testing.T
	logs string
}

func startWindowShop(t *testing.T) *windowShop {
	m := e2e.NewMesh(t)
	s := &windowShop{Node: m.Add(), t: t, logs: t.TempDir()}
	m.Ready()
	s.deploy(windowFlows)
	return s
}

func (s *windowShop) deploy(source string) {
	source = strings.Replace(source, `os.environ["LOGS"]`, `"`+s.logs+`"`, 1)
	s.ExpectCLI("", "deploy", s.Mesh.WriteProject("project", map[string]string{"shop.py": source}), "--yes")
}

func (s *windowShop) pay(task, order string) string {
	return e2e.SubmitNoWait(s.Node, "shop/pay", task, order)
}

func (s *windowShop) expectSent(order, want string) {
	s.t.Helper()
	if got := e2e.EffectsIn(filepath.Join(s.logs, order)); got != want {
		s.t.Errorf("%s: the requests are %q, want %q", order, got, want)
	}
}

// awaitFirstRequest returns a time at which the window of an order has ended.
func (s *windowShop) awaitFirstRequest(order string) (windowEnd time.Time) {
	e2e.Await(s.t, e2e.WaitTimeout, func() string {
		if log, _ := os.ReadFile(filepath.Join(s.logs, order)); len(log) == 0 {
			return "no request was sent for " + order
		}
		return ""
	})
	return time.Now().Add(3 * time.Second)
}

const windowError = "once_window= has ended"

func TestOnceWindowEndsRetries(t *testing.T) {
	t.Parallel()
	s := startWindowShop(t)
	paid, unpaid := s.pay("charge", "paid"), s.pay("charge_stub", "unpaid")
	s.ExpectResult(s.pay("mail", "a"), `"mailed"`) // it has not read its idempotency key

	s.AwaitFailure(paid, windowError)
	followHint(t, s.Node, paid, `failures resolve \S+\d`, "resolve", "resolve --value 7")
	s.ExpectResult(s.pay("charge", "paid"), "7")
	s.expectSent("paid", "sent 1")

	s.AwaitFailure(unpaid, windowError)
	s.ExpectFailure("EffectUnknown", "runs", "rerun", unpaid, "--yes")
	followHint(t, s.Node, unpaid, `failures resolve \S+\d`, "resolve", "resolve --no-effect")
	s.expectSent("unpaid", "sent 1, sent 2")
}

func TestOnceWindowEndsWithoutCall(t *testing.T) {
	t.Parallel()
	s := startWindowShop(t)
	cancelled, failed := s.pay("charge", "cancelled"), s.pay("debit", "failed")
	s.awaitFirstRequest("cancelled")
	s.ExpectCLI("", "runs", "cancel", cancelled)
	s.AwaitFailure(failed, "no response")
	s.AwaitOutput("(?s)charge:cancelled.*debit:failed", "once", "list", "--status", "unknown")

	s.AwaitFailure(s.pay("charge", "cancelled"), "may or may not have had its effect")
	s.CLI("failures", "retry", "--all", "--yes")
	s.ExpectFailure(windowError, "runs", "rerun", failed, "--yes")
	s.expectSent("cancelled", "sent 1")
	s.expectSent("failed", "sent 1")
}

func TestOnceWindowIncludesOutage(t *testing.T) {
	t.Parallel()
	s := startWindowShop(t)
	run := s.pay("charge", "outage")
	windowEnd := s.awaitFirstRequest("outage")
	s.HardKill()
	time.Sleep(time.Until(windowEnd)) // no node is running, so there is no condition to wait for
	s.Start()
	s.AwaitOutput("charge:outage", "once", "list", "--status", "unknown")
	s.AwaitFailure(run, windowError)
	s.expectSent("outage", "sent 1")
}

func TestOnceWindowAddedByDeploy(t *testing.T) {
	t.Parallel()
	s := startWindowShop(t)
	withWindow := func(window string) string {
		return strings.Replace(windowFlows, `once="transfer:{order}"`, `once="transfer:{order}", once_window="`+window+`"`, 1)
	}
	s.AwaitFailure(s.pay("transfer", "a"), "no response")
	s.deploy(withWindow("1h"))
	s.AwaitFailure(s.pay("transfer", "a"), "no response")
	s.ExpectCLI("failed, and unknown from", "once", "inspect", "transfer:a")

	s.deploy(withWindow("1ms"))
	run := s.pay("transfer", "a")
	s.AwaitFailure(run, windowError)
	s.ExpectCLI(`Status: +unknown`, "once", "inspect", "transfer:a")
	followHint(t, s.Node, run, `failures resolve \S+\d`, "resolve", "resolve --no-effect")
	s.expectSent("a", "sent 1, sent 1, sent 2")
}
