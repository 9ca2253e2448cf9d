//go:build e2e

package cli

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const scheduledReport = `
from datetime import date
from coflux import Schedule, workflow

@workflow(schedule=%s)
def report(region: str = "all", since: date = date(2020, 1, 1), *, limit: int = 1):
    return f"{region} {since.year} {limit}"
`

func TestDeploysSyncScheduleLists(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Leader()
	deploy := func(schedule, want string) {
		t.Helper()
		n.ExpectOutput(0, want, "deploy", m.WriteProject("sales", map[string]string{"sales.py": fmt.Sprintf(scheduledReport, schedule)}))
	}
	run := func(name, want string) string {
		t.Helper()
		id := e2e.Document[struct{ RunID string }](n, "schedules", "run", name).RunID
		n.ExpectResult(id, `"`+want+`"`)
		return id
	}
	deploy(`"@yearly"`, "schedule added: sales/report,")
	n.ExpectCLI("Paused", "schedules", "pause", "sales/report")
	first := run("sales/report", "all 2020 1")

	deploy(`[Schedule("@monthly", name="eu", arguments={"region": "eu", "limit": 2}), Schedule("@yearly", name="all")]`,
		`renamed: sales/report to sales/report:all.*\n.*is paused.*\n.*added: sales/report:eu`)
	n.ExpectCLI(first, "schedules", "inspect", "sales/report:all")
	run("sales/report:eu", "eu 2020 2")
	deploy(`["@yearly", Schedule("@monthly", name="eu", arguments={"since": "2024-05-06"})]`, `sales/report:eu has new arguments\n.*to sales/report@0a986f5f,`)
	run("sales/report:eu", "all 2024 1")
	n.ExpectOutput(0, `to sales/report,.*\n.*is paused.*\n.*removed: sales/report:eu`, "rollback", "sales", "--to", "1")

	set := []string{"schedules", "set", "us", "sales/report", "us", "--cron", "@yearly"}
	n.ExpectCLI("Created", append(set, "-a", "limit=3", "--paused")...)
	n.ExpectCLI("Updated.*It is paused", set...)
	n.ExpectCLI("is unchanged", set...)
	run("us", "us 2020 1")
	n.ExpectOutput(2, "already defined", "schedules", "create", "us", "sales/report", "us", "--cron", "@yearly")

	renamed := strings.Replace(fmt.Sprintf(scheduledReport, `"@yearly"`), "def report", "def summary", 1)
	dir := m.WriteProject("sales", map[string]string{"sales.py": renamed})
	n.ExpectOutput(0, "schedule sales/summary starts paused", "deploy", dir)
}

func TestSetScheduleSurvivesChangedCode(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Leader()
	deploy := func(signature, want string) {
		t.Helper()
		source := "from coflux import workflow\n@workflow\ndef " + signature + ":\n    return [fee, amount]\n"
		n.ExpectOutput(0, want, "deploy", m.WriteProject("bank", map[string]string{"bank.py": source}))
	}
	run := func(name string) string {
		return e2e.Document[struct{ RunID string }](n, "schedules", "run", name).RunID
	}
	deploy("pay(fee=1, amount=0)", "ready")
	n.ExpectCLI("Created", "schedules", "set", "rent", "bank/pay", "-a", "amount=500", "--cron", "@yearly")
	deploy("pay(amount=0, fee=2)", "ready")
	n.ExpectResult(run("rent"), "[2,500]")
	n.ExpectCLI("", "schedules", "backfill", "rent", "--from", "2020-01-01", "--to", "2020-01-02", "--yes")
	deploy("pay(amount=0, fee=4)", `scheduled @yearly \(UTC\)\n`) // without the backfill
	n.ExpectCLI("Created", "schedules", "create", "plain", "bank/pay", "--cron", "@yearly")
	deploy("pay(total=0, fee=2)", "rent cannot start: pay no longer has the parameter amount")
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", "import coflux; print(coflux.Client().get_schedule('rent').arguments)")
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	if out, err := python.CombinedOutput(); err != nil || string(out) != "{'amount': 500}\n" {
		t.Errorf("the arguments of the blocked schedule: %v\n%s", err, out)
	}

	n.ExpectOutput(0, "rent cannot start", "schedules", "next", "rent")
	if o := n.CLI("doctor"); !strings.Contains(o.Stdout, "schedule rent cannot start") {
		t.Errorf("doctor: %+v", o)
	}

	n.ExpectCLI("Created", "schedules", "set", "bare", "bank/pay", "--cron", "@yearly")
	deploy("pay(fee, amount=0)", "bare and 1 more cannot start: pay now requires the argument fee")
	deploy("transfer(amount=0)", "bare and 1 more cannot start: the workflow bank/pay is not registered")
	n.ExpectOutput(2, "not registered", "schedules", "run", "rent")
	stuck := run("plain")
	deploy("pay(fee=3, amount=0)", "ready")
	n.ExpectResult(run("rent"), "[3,500]")
	n.ExpectResult(stuck, "[3,0]")
}
