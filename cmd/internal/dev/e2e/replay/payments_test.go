//go:build e2e

package replay

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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

func copyExample(m *e2e.Mesh, path, suffix string) {
	m.T.Helper()
	source, err := os.ReadFile(e2e.Source("examples", path))
	m.Must(err)
	m.Write(filepath.Base(path), string(source)+suffix)
}

// awaitContent waits until a file in the code directory is not empty, and returns its content.
func awaitContent(m *e2e.Mesh, file string) string {
	m.T.Helper()
	var data []byte
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if data, _ = os.ReadFile(filepath.Join(m.Code, file)); len(data) == 0 {
			return file + " has not been written"
		}
		return ""
	})
	return string(data)
}

// killNodeIn kills the node whose COFLUX_BOOT a task writes to a file, and returns another node.
func killNodeIn(m *e2e.Mesh, file string) *e2e.Node {
	m.T.Helper()
	victim := m.NodeOfEffect(e2e.Effect{Boot: awaitContent(m, file)})
	victim.HardKill()
	return m.Others(victim)[0]
}

func TestOrderExampleChargesOnce(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	copyExample(m, "order.py", slowGateway)
	for range 3 {
		m.Add("--repo", "order")
	}
	m.Ready()
	run := e2e.SubmitNoWait(m.Nodes[0], "order/place", "chair", "4")
	n := killNodeIn(m, "charging.node")
	n.ExpectOutcome(run, "4 x chair is on its way")
	n.AwaitOutput("already charged for 4 x chair", "logs", run)
	declined := e2e.SubmitNoWait(n, "order/place", "sofa")
	n.AwaitFailure(declined, "the card has expired")
	n.AwaitOutput("back on the shelf", "logs", declined)
	if payments, err := os.ReadDir(filepath.Join(m.Code, "payments")); len(payments) != 1 {
		t.Errorf("the payments are %v: %v", payments, err)
	}
}

func TestCheckoutExampleChargesOnce(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	copyExample(m, "order-payments/checkout.py", notedCheckout)
	copyExample(m, "order-payments/mock_services.py", "")
	python, err := exec.LookPath("python3")
	m.Must(err)
	services := e2e.Launch(t, filepath.Join(m.Code, "services.log"), m.Code, []string{python, "-B", "-c", slowServices})
	defer services.Kill(t)
	for range 3 {
		m.Add("--repo", "checkout")
	}
	m.Ready()
	awaitContent(m, "url")
	m.Nodes[0].ExpectCLI("", "secrets", "set", "SERVICES_URL", "--file", filepath.Join(m.Code, "url"))
	run := e2e.SubmitNoWait(m.Nodes[0], "checkout/place", "A1", "lamp", "2500", "1 Main St")
	n := killNodeIn(m, "charging.node")
	m.Write("killed", "")
	e2e.Await(t, e2e.WaitTimeout, func() string { // the mesh may be electing a leader
		if o := n.CLI("events", "send", "payment:A1", `{"status": "paid", "cents": 2500}`, "--idempotency-key", "A1"); o.Status != 0 {
			return o.String()
		}
		return ""
	})
	n.ExpectOutcome(run, "shipped")
	if effects := strings.Fields(m.Read("services.log")); strings.Join(effects, " ") != "reserve A1 open_payment A1 ship A1" {
		t.Errorf("the effects are %v", effects)
	}
	if attempts := len(m.Document(n, run).Steps[run+":3"].Executions); attempts < 2 {
		t.Errorf("the payment has %d attempts", attempts)
	}
}
