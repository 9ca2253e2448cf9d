//go:build e2e

package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const joinModule = `
import datetime
from pathlib import Path

import coflux
from coflux import finished, workflow

@workflow
def orders(day: datetime.date, dry_run: bool = False):
    return {"day": day, "rows": Path(__file__).with_name("orders.sql").read_text()}

@workflow
def costs(day: datetime.date, dry_run: bool = False):
    return day.day

@workflow(on=finished(orders, costs, all=True), durable=True)
def marts(runs, day: datetime.date):
    client = coflux.Client()
    first, second = client.run(runs["etl/orders"]), client.run(runs["etl/costs"])
    return f"{day!r} {first.result()['day']:%d} {second.result(timeout=60)} {second.status}"
`

const peekModule = `
import coflux

@coflux.workflow
async def peek(run: str):
    return await coflux.Client().run(run)
`

// Runs are joined by day across a failover, their results are readable without an address, and a
// change of the code outdates them.
func TestJoinByDay(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3, "--archive-after", "1s")
	n := m.Others(m.Leader())[0]
	deploy := func(comment, query string) {
		n.ExpectCLI(
			"",
			"deploy",
			m.WriteProject("etl", map[string]string{"etl.py": comment + joinModule, "orders.sql": query}),
		)
	}
	succeed := func(workflow, day, result string) string {
		run := e2e.SubmitNoWait(n, workflow, day)
		n.AwaitOutput(result, "runs", "result", run)
		return run
	}
	expectMarts := func(count int, want string) {
		t.Helper()
		e2e.Await(t, e2e.WaitTimeout, func() string {
			page, err := n.Client.Runs(t.Context(), m.Workspace, client.RunQuery{Workflow: "etl/marts", Limit: 10})
			if err != nil || len(page.Value.Runs) != count {
				return fmt.Sprintf("marts has %d runs, want %d: %v", len(page.Value.Runs), count, err)
			}
			n.AwaitOutput(regexp.QuoteMeta(want), "runs", "result", page.Value.Runs[0].RunID)
			return ""
		})
	}

	deploy("", "one")
	succeed("orders", "2026-12-01", "one")
	succeed("orders", "2026-12-02", "one")
	costs := succeed("costs", "2026-12-02", "2")
	expectMarts(1, "datetime.date(2026, 12, 2) 02 2 completed")
	n.AwaitOutput("2026-12-01 waits for etl/costs", "triggers")
	n.AwaitOutput(
		`(?s)Unmatched successes.*2026-12-01 .*etl/orders \(R\w+\) +etl/costs`,
		"triggers",
		"inspect",
		"marts",
	)

	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 4 {
			return "the runs are not archived"
		}
		return ""
	})
	leader := m.Leader()
	leader.HardKill()
	leader.Start()
	m.Ready()
	succeed("costs", "2026-12-01", "1")
	expectMarts(2, "datetime.date(2026, 12, 1) 01 1 completed")
	m.LaunchWorker(
		n.Host(),
		"worker.log",
		"--path",
		m.WriteProject("far", map[string]string{"far.py": peekModule}),
		"far",
	)
	n.AwaitOutput("peek", "workflows")
	succeed("far/peek", costs, "2")
	n.ExpectFailure("this workspace has no run Rnone", "submit", "--result", "peek", "Rnone")

	isOutdated := func() bool {
		return strings.Contains(n.ExpectCLI("2026-12-01", "workflows", "inspect", "orders"), "outdated")
	}
	deploy("# A comment.\n", "one")
	if isOutdated() {
		t.Error("a comment has outdated the periods")
	}
	deploy("# A comment.\n", "two")
	n.AwaitOutput("2026-12-01 +outdated", "workflows", "inspect", "orders")
}
