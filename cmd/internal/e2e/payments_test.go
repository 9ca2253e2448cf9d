package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// slowGateway is appended to examples/order.py. The response to the first charge never arrives.
const slowGateway = `

import os, sys, types


def sleep(seconds, sleep=time.sleep):
    if sys._getframe(1).f_code.co_name == "gateway_charge" and current().attempt == 1:
        with open(Path(__file__).with_name("charging.node"), "w") as file:
            file.write(os.environ["COFLUX_BOOT"])
        sleep(600)


time = types.SimpleNamespace(sleep=sleep)
`

// notedCheckout is appended to the checkout example. It records the node of each request.
const notedCheckout = `

def urlopen(request, urlopen=urlopen, **options):
    with open(os.path.join(os.path.dirname(__file__), "request.boot"), "w") as file:
        file.write(os.environ["COFLUX_BOOT"])
    return urlopen(request, timeout=600)
`

// slowServices runs the example's services. The first payment takes effect, and its response is
// lost once the file "killed" exists.
const slowServices = `
import os, time
from mock_services import Services


class Slow(Services):
    def handle_action(self, action, order, fields):
        response = super().handle_action(action, order, fields)
        if action == "open_payment" and not os.path.exists("killed"):
            os.rename("request.boot", "charging.node")
            while not os.path.exists("killed"):
                time.sleep(0.01)
            self.lose_response.add(action)
        return response


services = Slow()
with open("url.tmp", "w") as file:
    file.write(f"http://127.0.0.1:{services.server_port}")
os.rename("url.tmp", "url")
services.serve_forever()
`

func (m *mesh) copyExample(path, suffix string) {
	m.t.Helper()
	source, err := os.ReadFile(filepath.Join("../../../examples", path))
	m.must(err)
	m.write(filepath.Base(path), string(source)+suffix)
}

// awaitContent waits until a file in the code directory is not empty, and returns its content.
func (m *mesh) awaitContent(file string) string {
	m.t.Helper()
	var data []byte
	await(m.t, waitTimeout, func() string {
		if data, _ = os.ReadFile(filepath.Join(m.code, file)); len(data) == 0 {
			return file + " has not been written"
		}
		return ""
	})
	return string(data)
}

// killNodeIn kills the node whose COFLUX_BOOT a task writes to a file, and returns another node.
func (m *mesh) killNodeIn(file string) *node {
	m.t.Helper()
	victim := m.nodeOfEffect(effect{Boot: m.awaitContent(file)})
	victim.hardKill()
	return m.others(victim)[0]
}

func TestOrderExampleChargesOnce(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.copyExample("order.py", slowGateway)
	for range 3 {
		m.add("--repo", "order")
	}
	m.ready()
	run := submitNoWait(m.nodes[0], "order/place", "chair", "4")
	n := m.killNodeIn("charging.node")
	n.expectOutcome(run, "4 x chair is on its way")
	n.awaitOutput("already charged for 4 x chair", "logs", run)
	declined := submitNoWait(n, "order/place", "sofa")
	n.awaitFailure(declined, "the card has expired")
	n.awaitOutput("back on the shelf", "logs", declined)
	if payments, err := os.ReadDir(filepath.Join(m.code, "payments")); len(payments) != 1 {
		t.Errorf("the payments are %v: %v", payments, err)
	}
}

func TestCheckoutExampleChargesOnce(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.copyExample("order-payments/checkout.py", notedCheckout)
	m.copyExample("order-payments/mock_services.py", "")
	python, err := exec.LookPath("python3")
	m.must(err)
	services := launch(t, filepath.Join(m.code, "services.log"), m.code, []string{python, "-B", "-c", slowServices})
	defer services.kill(t)
	for range 3 {
		m.add("--repo", "checkout")
	}
	m.ready()
	m.awaitContent("url")
	m.nodes[0].expectCLI("", "secrets", "set", "SERVICES_URL", "--file", filepath.Join(m.code, "url"))
	run := submitNoWait(m.nodes[0], "checkout/place", "A1", "lamp", "2500", "1 Main St")
	n := m.killNodeIn("charging.node")
	m.write("killed", "")
	await(t, waitTimeout, func() string { // the mesh may be electing a leader
		if o := n.cli("events", "send", "payment:A1", `{"status": "paid", "cents": 2500}`, "--idempotency-key", "A1"); o.status != 0 {
			return o.String()
		}
		return ""
	})
	n.expectOutcome(run, "shipped")
	if effects := strings.Fields(m.read("services.log")); strings.Join(effects, " ") != "reserve A1 open_payment A1 ship A1" {
		t.Errorf("the effects are %v", effects)
	}
	if attempts := len(m.document(n, run).Steps[run+":3"].Executions); attempts < 2 {
		t.Errorf("the payment has %d attempts", attempts)
	}
}
