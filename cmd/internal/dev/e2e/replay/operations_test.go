//go:build e2e

package replay

import (
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const randomEventModule = `
import os, uuid
from pathlib import Path

from coflux import send_event, workflow


def body(name):
    send_event(f"{name}:{uuid.uuid4()}", 500)
    marker = Path(__file__).with_name(name)
    if not marker.exists():
        marker.touch()
        os.kill(os.getpid(), 9)


@workflow(durable=True, strict=True)
def strict():
    body("strict")


@workflow(durable=True, strict=False)
def tolerant():
    body("tolerant")
`

func TestReplayComparesSentEvents(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("payouts.py", randomEventModule)
	n := m.Add("--repo", "payouts")
	m.Ready()
	for name, events := range map[string]int{"strict": 1, "tolerant": 2} {
		run := e2e.Document[struct{ RunID string }](n, "submit", "payouts/"+name, "--no-wait").RunID
		o := n.CLI("runs", "inspect", "--wait", run)
		if !regexp.MustCompile(`before: send_event\("` + name + `:.*\n.*now: +send_event`).MatchString(o.Stdout + o.Stderr) {
			t.Errorf("%s does not show both sends:\n%s", name, o)
		}
		if got := strings.Count(n.CLI("events", "list").Stdout, name+":"); got != events {
			t.Errorf("%s sent %d events, want %d", name, got, events)
		}
	}
}
