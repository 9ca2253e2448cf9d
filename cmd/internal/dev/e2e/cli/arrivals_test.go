//go:build e2e

package cli

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const ordersModule = `
import sqlite3

from coflux import finished, new_rows, workflow

def connect():
    return sqlite3.connect(%[1]q)

@workflow(on=new_rows(connect, "orders", every=1))
def confirm(order):
    return order["id"]

@workflow(on=new_rows(connect, "orders", every="1h"%[2]s))
def archive(order):
    return order["id"]

@workflow(on=finished(confirm))
def publish(order):
    return order
`

const pagerModule = `
from coflux import workflow

@workflow(secrets=["PAGER_KEY"])
def page(notification):
    pass
`

// Existing rows wait for a choice across a failover, and a paused finished() keeps its events.
func TestExistingRowsWaitForChoice(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	n := m.Others(m.Leader())[0]
	database := filepath.Join(m.Dir, "shop.db")
	sql := func(script string) {
		t.Helper()
		const program = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])"
		m.Must(exec.CommandContext(t.Context(), "python3", "-c", program, database, script).Run())
	}
	project := func(options string) string {
		return m.WriteProject("shop", map[string]string{"shop.py": fmt.Sprintf(ordersModule, database, options)})
	}
	awaitRuns := func(workflow string, want ...string) {
		t.Helper()
		e2e.Await(t, e2e.WaitTimeout, func() string {
			page, err := n.Client.Runs(t.Context(), m.Workspace, client.RunQuery{Workflow: workflow, Limit: 100})
			var got []string
			for _, run := range page.Value.Runs {
				got = append(got, strings.Trim(run.Arguments, `{}"id: `)+" "+run.Status)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Sprintf("%s has the runs %q, want %q: %v", workflow, got, want, err)
			}
			return ""
		})
	}

	sql("create table orders (id integer primary key autoincrement); insert into orders values (1), (2)")
	n.ExpectOutput(0, "trigger shop/confirm has (found 2 existing rows|not polled yet)", "deploy", project(""))
	n.AwaitOutput(`(?s)(run or skip 2 existing rows.*){2}`, "triggers")
	n.ExpectOutput(1, "trigger shop/confirm is waiting: .* 2 existing rows", "doctor")
	n.ExpectCLI("Paused", "triggers", "pause", "publish")
	sql("insert into orders values (3)")
	awaitRuns("shop/confirm", "3 completed")

	n.ExpectOutput(0, "trigger shop/confirm has found 2 existing rows", "deploy", project(", existing=False"))
	awaitRuns("shop/archive", "3 completed")
	n.ExpectOutput(2, "no existing rows that wait", "triggers", "resume", "archive", "--existing", "run")

	leader := m.Leader()
	leader.HardKill()
	leader.Start()
	m.Ready()
	n.ExpectCLI("starts runs for its existing items", "triggers", "resume", "confirm", "--existing", "run")
	all := []string{"1 completed", "2 completed", "3 completed"}
	awaitRuns("shop/confirm", all...)
	awaitRuns("shop/publish")
	n.ExpectCLI("Resumed", "triggers", "resume", "publish")
	awaitRuns("shop/publish", all...)
	awaitRuns("shop/archive", "3 completed")
}

func TestMissingAlertDestinationIsRefused(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("ops.py", pagerModule)
	n := m.Add("--repo", "ops", "--repo", "coflux.shell")
	m.Ready()
	create := []string{"alerts", "create", "ops", "--to"}
	n.ExpectOutput(2, "its secret PAGER_KEY is not set", append(create, "workflow:ops/page")...)
	n.ExpectOutput(2, "that file does not exist", append(create, "command:"+filepath.Join(m.Dir, "page")+" --now")...)
	m.Must(n.Client.SetSecret(t.Context(), m.Workspace, "PAGER_KEY", "correct-horse"))
	n.ExpectCLI("Created", append(create, "workflow:ops/page")...)
	n.ExpectCLI("retrying, skipped, task-failed", "alerts", "list")
}

func TestDeployReportsFailedFirstPoll(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	source := fmt.Sprintf(ordersModule, filepath.Join(m.Dir, "empty.db"), "")
	project := m.WriteProject("shop", map[string]string{"shop.py": source})
	m.Nodes[0].ExpectOutput(0, "first poll of trigger shop/confirm has failed: .*no such table", "deploy", project)
}
