package main

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestQueueStatus(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(clitest.FakeCreated)
	at, later, reason := int64(clitest.FakeCreated), int64(clitest.FakeCreated+5000), "no node serves the task m/t in this workspace"
	for _, tt := range []struct {
		q      client.Queued
		paused bool
		want   string
	}{
		{client.Queued{}, false, "waiting for its turn"},
		{client.Queued{Dependencies: []string{"R1:2:1"}, Inputs: []string{"R1/i1"}}, false, "waiting for answer R1/i1, R1:2:1"},
		{client.Queued{}, true, "paused for 'coflux workspaces resume'"},
		{client.Queued{AssignedAt: &at}, true, "assigned for -"},
		{client.Queued{ExecuteAfter: &later}, true, "scheduled for 2026-11-23 07:05:28"},
		{client.Queued{ExecuteAfter: &at}, true, "paused for 'coflux workspaces resume'"},
		{client.Queued{Reason: &reason}, true, "paused for 'coflux workspaces resume'"},
		{client.Queued{Reason: &reason}, false, "queued: " + reason + " for -"},
	} {
		if status, waitingFor := runs.QueueStatus(tt.q, tt.paused, now); status+" for "+waitingFor != tt.want {
			t.Errorf("%+v, paused = %v: got %s for %s, want %s", tt.q, tt.paused, status, waitingFor, tt.want)
		}
	}
}

// cancelAfterRedraw is a writer that cancels a command once it has drawn its output a second time.
type cancelAfterRedraw struct {
	buf    bytes.Buffer // not embedded: its WriteString would bypass Write
	cancel context.CancelFunc
}

func (w *cancelAfterRedraw) Write(p []byte) (int, error) {
	n, err := w.buf.Write(p)
	if strings.Count(w.buf.String(), "\x1b[J") > 1 {
		w.cancel()
	}
	return n, err
}

// NO_COLOR disables colors on a terminal, but not redrawing.
func TestNoColor(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	for _, command := range []string{"submit example1.repo/my_workflow", "logs Rgood", "manifests inspect"} {
		for noColor, styled := range map[string]bool{"": true, "1": false} {
			a, stdout, stderr := clitest.TerminalApp(n, 24)
			baseEnv := a.Env
			a.Env = func(name string) (string, bool) {
				if name == "NO_COLOR" {
					return noColor, true
				}
				return baseEnv(name)
			}
			if code := execute(t.Context(), a, strings.Fields(command)); code != 0 {
				t.Errorf("%s: status %d: %s", command, code, stderr)
			}
			if text := stdout.String(); text == "" || regexp.MustCompile(`\x1b\[\d*m`).MatchString(text) != styled {
				t.Errorf("NO_COLOR=%s %s printed %q", noColor, command, text)
			}
		}
	}
}

// TestLiveViews checks that on a terminal the views are redrawn until Ctrl-C, which is not a
// failure.
func TestLiveViews(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	for command, want := range map[string]string{"queue": "Rwait:2:1", "sessions list --watch": "7vZHRdsHcFtSl", "manifests inspect --watch": "my_workflow(name, n)",
		"queue -w staging": "Queue is empty."} {
		a, _, stderr := clitest.TerminalApp(n, 24)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		out := &cancelAfterRedraw{cancel: cancel}
		a.Stdout = out
		if code := execute(ctx, a, strings.Fields(command)); code != 0 {
			t.Errorf("%s: status %d: %s", command, code, stderr)
		}
		if text := out.buf.String(); strings.Count(text, "\x1b[J") < 2 || !strings.Contains(text, want) {
			t.Errorf("%s printed %q", command, text)
		}
	}
}
