package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// views are the commands that display mesh state. A run's output and result are not wrapped, so
// that they can be copied.
var views = []string{
	"", "runs", "runs --status failed", "runs inspect Rgood", "runs inspect Rwait", "workflows", "workflows inspect my_workflow", "queue --no-watch", "inputs", "manifests",
	"schedules", "schedules inspect nightly", "nodes", "sessions", "deployments", "workspaces", "concurrency", "secrets", "tokens", "issuers", "alerts", "audit", "history",
	"contexts", "why Rgood",
}

// No line of a view, help text or error message is wider than the terminal.
func TestOutputFitsTerminalWidth(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	lines := append([]string{"help", "help all", "submit example1.repo/cached", "runs inspect Rnone", "workflows inspect nothing"}, views...)
	for _, c := range commands() {
		if !c.Hidden {
			lines = append(lines, "help "+c.Name, c.Name+" --no-such-flag")
		}
	}
	for _, width := range []int{60, 80, 120} {
		for _, line := range lines {
			a, stdout, stderr := clitest.TerminalApp(n, 24)
			a.Size = func() (int, int) { return width, 24 }
			code := execute(t.Context(), a, strings.Fields(line))
			text := clitest.PlainText(stdout.String() + stderr.String())
			if strings.TrimSpace(text) == "" {
				t.Errorf("coflux %s printed nothing: status %d", line, code)
			}
			for row := range strings.Lines(text) {
				if row = strings.TrimRight(row, "\n"); term.Width(row) > width && strings.Contains(strings.TrimSpace(row), " ") {
					t.Errorf("coflux %s in a %d-column terminal: line is %d columns wide\n%s", line, width, term.Width(row), row)
				}
			}
		}
	}
}

func TestTableFits(t *testing.T) {
	t.Parallel()
	rows := [][]string{{"Run", "Workflow", "Created", "Status", "Steps", "Error or question"},
		{"R1", "shop.flows/report", "2026-11-24 18:30:05", "failed", "12", "ValueError: " + strings.Repeat("long ", 20)},
		{"R2", "shop.flows/夜間", "2025-12-24 18:30:05", "completed", "3", ""}}
	a, stdout, stderr := clitest.TerminalApp(&clitest.FakeNode{}, 24)
	for width, want := range map[int]string{
		80: `Run  Workflow           Created      Status     Steps  Error or question
R1   shop.flows/report  11-24 18:30  failed     12     ValueError: long long lo…
R2   shop.flows/夜間    2025-12-24   completed  3
`,
		50: `Run  Created      Status     Error or question
R1   11-24 18:30  failed     ValueError: long lon…
R2   2025-12-24   completed
Hidden columns: Steps, Workflow.
`,
		20: `Run  Status  Error …
R1   failed  ValueE…
R2   compl…
Hidden columns:
Steps, Created,
Workflow.
`,
	} {
		a.Size = func() (int, int) { return width, 24 }
		stdout.Reset()
		stderr.Reset()
		if err := a.Table(rows); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, clitest.PlainText(stdout.String()+stderr.String())); diff != "" {
			t.Errorf("%d columns: %s", width, diff)
		}
		if !strings.Contains(stdout.String(), "\x1b[31m") {
			t.Errorf("the failed status is not red: %q", stdout)
		}
	}
}
