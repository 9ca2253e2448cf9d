//go:build e2e

package compat

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

// TestWebhookOptionsWithOlderNodes checks that a node running release 0.1.0, which would
// ignore sender options, cannot be in a mesh with a webhook that uses them.
func TestWebhookOptionsWithOlderNodes(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	commit, current := e2e.Baseline(t)[e2e.From9a33083f], m.Program
	oldProgram := e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	m.Write("ci.py", "import coflux\n\n@coflux.workflow()\ndef build(payload):\n    pass\n")
	upgraded := m.Add("--repo", "ci")
	m.Add("--repo", "ci")
	m.Program = oldProgram
	old := m.Add("--repo", "ci")
	m.Ready()

	hook := e2e.Document[e2e.CreatedWebhook](upgraded, "webhooks", "add", "pushes", "ci/build", "--body", "payload", "--per-minute", "1")
	send := func(n *e2e.Node, form string, status int, header ...string) string {
		return m.SendForm("http://"+n.Host()+hook.Path, form, status, append(header, "Authorization", "Bearer "+hook.Secret)...)
	}
	send(old, "id=1", 202, "Idempotency-Key", "a")
	for _, n := range m.Nodes {
		if got := send(n, "id=1", 202, "Idempotency-Key", "a"); !strings.Contains(got, `"repeated":true`) {
			t.Errorf("%s: %s", n.Name, got)
		}
		for _, option := range []string{"--sender=stripe", "--signature=X-Sig", "--id=body:id"} {
			if out := n.CLI("webhooks", "update", "pushes", option); out.Status == 0 || !strings.Contains(out.Stderr, "upgrade") {
				t.Errorf("%s through %s: %s", option, n.Name, out)
			}
		}
	}

	old.GracefulStop()
	old.Program = current
	old.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string { // the leader records the upgrade shortly
		return upgraded.CLI("webhooks", "update", "pushes", "--id", "body:id", "--per-minute", "60").Stderr
	})
	if first, second := send(old, "id=2", 202), send(upgraded, "id=2", 202); !strings.Contains(first, `"repeated":false`) || !strings.Contains(second, `"repeated":true`) {
		t.Errorf("first response %s, second response %s", first, second)
	}
	old.GracefulStop()
	old.Program = oldProgram
	old.Start()
	if status := old.Wait(t, e2e.WaitTimeout); status != 1 || !strings.Contains(old.Tail(1), "install version 0.2.0") {
		t.Errorf("the older version exited with status %d and logged: %s", status, old.Tail(1))
	}
}
