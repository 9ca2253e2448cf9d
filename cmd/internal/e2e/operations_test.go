package e2e

import (
	"regexp"
	"strings"
	"testing"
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


@workflow(durable=True)
def tolerant():
    body("tolerant")
`

func TestReplayComparesSentEvents(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	m.write("payouts.py", randomEventModule)
	n := m.add("--repo", "payouts")
	m.ready()
	for name, events := range map[string]int{"strict": 1, "tolerant": 2} {
		run := document[struct{ RunID string }](n, "submit", "payouts/"+name, "--no-wait").RunID
		o := n.cli("runs", "inspect", "--wait", run)
		if !regexp.MustCompile(`before: send_event\("` + name + `:.*\n.*now: +send_event`).MatchString(o.stdout + o.stderr) {
			t.Errorf("%s does not show both sends:\n%s", name, o)
		}
		if got := strings.Count(n.cli("events", "list").stdout, name+":"); got != events {
			t.Errorf("%s sent %d events, want %d", name, got, events)
		}
	}
}
