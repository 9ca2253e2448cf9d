//go:build e2e

package compat

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sharedKeys = `
import coflux
from coflux import task, workflow


def note(log, effect):
    with open(log, "a") as file:
        print(effect, file=file)
    return effect


@task(once="{log}")
def charge(log):
    return note(log, "charged")


@task(once="{log}")
def ship(log):
    return note(log, "shipped")


@workflow(durable=True)
def fulfil(log):
    charged = charge(log)
    coflux.wait_for_event("packed", timeout=None)
    return [charged, ship(log)]


@workflow
def invoice(log):
    return note(log, "invoiced")


@workflow
def remind(log):
    return note(log, "reminded")
`

// Version 0.6.0 stored keys without their workflow or module.
func TestKeysOfFormat8(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Program = buildFormat8Node(t)
	m.Write("shop.py", sharedKeys)
	n := m.Add("--repo", "shop", "--python", formatPython(), "--archive-after", "1s")
	m.Ready()
	log := filepath.Join(m.Dir, "log")
	submit := func(workflow string) string {
		return e2e.SubmitNoWait(n, "shop/"+workflow, log, "--idempotency-key", "4711")
	}
	invoice := submit("invoice")
	n.ExpectResult(invoice, `"invoiced"`)
	fulfil := e2e.SubmitNoWait(n, "shop/fulfil", log)
	n.AwaitOutput(fulfil, "events", "list", "packed")
	restartWith(filepath.Join(e2e.Bin, "coflux-node"), n)

	reminder := submit("remind")
	n.ExpectResult(reminder, `"reminded"`)
	if submit("invoice") != invoice || submit("remind") != reminder {
		t.Error("a repeated key has started another run")
	}

	n.ExpectCLI("", "events", "send", "packed", "true")
	n.AwaitFailure(fulfil, "OnceError.*belongs to charge")
	n.ExpectCLI("", "runs", "repair", fulfil+":ship", "--value", `"by hand"`)
	n.ExpectResult(fulfil, `["charged","by hand"]`)
	if got := e2e.EffectsIn(log); got != "invoiced, charged, reminded" {
		t.Errorf("the effects are %q", got)
	}
}
