//go:build e2e

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const nightlyWorkflow = "@workflow(schedule='0 6 * * *')\ndef nightly(): pass\n"

func TestDeploySaysWhatItShips(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	dir := m.WriteProject("shop", map[string]string{
		".gitignore": "local_settings.py\n.key\n.vscode\n", ".vscode/settings.json": "",
		".env": "PYTHONPATH=src\nBUCKET=live\nDB_PASSWORD='pass word'\n", "local_settings.py": "",
		"billing.py": "\ufefffrom coflux import workflow\r\n" + nightlyWorkflow,
		"common.py":  "from coflux import workflow as flow\n",
		"other.py":   "from common import flow\n@flow\ndef other(): pass\n",
		"ab_test.py": "from coflux import workflow\n" + nightlyWorkflow,
		"upload.py": `import os, pathlib, coflux
pathlib.Path(__file__).with_name(".key").touch()
@coflux.workflow(secrets=["DB_PASSWORD"])
def settings(): return os.getenv("BUCKET") + " " + os.getenv("DB_PASSWORD")`,
	})
	n.ExpectOutput(0, `(?s)the import wrote \.key beside.*\.env is not deployed, and the workspace lacks its variables BUCKET, DB_PASSWORD, .*do not get local_settings\.py\..*`+
		`the workflows in ab_test\.py, other\.py are not served.*serving billing/nightly, scheduled 0 6 \* \* \* \(UTC\)\nserving upload/settings\n`, "deploy", dir)
	if schedules := n.ExpectCLI("billing", "schedules", "list"); strings.Contains(schedules, "ab_test") {
		t.Errorf("a dormant schedule was started:\n%s", schedules)
	}
	file := filepath.Join(dir, ".env")
	n.ExpectOutput(0, `(?s)Would set the variables BUCKET, DB_PASSWORD`, "env", "import", file, "--dry-run", "--variable", "DB_PASSWORD")
	n.ExpectOutput(2, `fewer than 8 characters.* Nothing was imported`, "env", "import", file, "--secret", "BUCKET")
	n.ExpectOutput(2, `has no variable BUKET`, "env", "import", file, "--skip", "BUKET")
	n.ExpectOutput(0, `(?s)Set the variables BUCKET in.*Set the secrets DB_PASSWORD in`, "env", "import", file)
	n.ExpectCLI(`live `, "submit", "--result", "upload/settings")
	n.ExpectOutput(0, `note: \.env is not deployed\. The workspace has its variables\. The secrets DB_PASSWORD reach only`, "deploy", dir)
}

func TestDeployOfOlderCommit(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	git := func(dir, date string, args ...string) {
		cmd := exec.Command("git", append([]string{"-c", "user.name=Ann", "-c", "user.email=ann@example.com", "-c", "commit.gpgsign=false"}, args...)...)
		cmd.Dir, cmd.Env = dir, append(cmd.Environ(), "GIT_COMMITTER_DATE="+date+"T00:00:00Z")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v: %s", args, err, out)
		}
	}
	var clones []string // shallow, as in CI
	for _, date := range []string{"2020-01-01", "2020-01-02", "2020-01-03", "2020-01-04", "2020-01-05"} {
		value := strings.Replace(date, "05", "02", 1) // the last commit is a revert
		dir := m.WriteProject("origin", map[string]string{"days.py": "from coflux import workflow\n@workflow\ndef day(): return '" + value + "'"})
		clones = append(clones, filepath.Join(t.TempDir(), "shop"))
		for _, args := range [][]string{{"init"}, {"add", "."}, {"commit", "-m", date}, {"clone", "--depth", "1", "file://" + dir, clones[len(clones)-1]}} {
			git(dir, date, args...)
		}
	}
	n.ExpectOutput(0, `^serving`, "deploy", "--refuse-older", clones[0])
	n.ExpectOutput(0, `^serving`, "deploy", "--refuse-older", clones[2])
	n.ExpectOutput(1, `version 2 of shop is from commit \w+, which is newer than your \w+\. Nothing was changed`, "deploy", "--refuse-older", clones[1])
	n.ExpectCLI("2020-01-03", "submit", "--result", "days/day")
	n.ExpectOutput(2, `(?s)version 2 of shop .* is newer .* add --allow-older`, "deploy", clones[1])
	n.ExpectOutput(2, `(?s)--yes is not enough.* add --allow-older`, "deploy", "--yes", clones[1])
	n.ExpectOutput(0, `shop 3 → `, "deploy", "--allow-older", clones[1])
	n.ExpectOutput(0, `shop 3 is already deployed`, "deploy", clones[4]) // but it records the commit
	n.ExpectOutput(2, `is newer than your`, "deploy", clones[3])
}

func TestCallsDuringImport(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	sent := filepath.Join(t.TempDir(), "sent")
	source := "from coflux import task, workflow\n@task\ndef send(to): open('" + sent + "', 'a').write(to)\n@workflow\ndef newsletter(): send('ann')\n"
	for _, call := range []string{"newsletter()", "newsletter.submit()", "send.map(['ann'])", "[send(to) for to in 'a']",
		"import concurrent.futures as f; f.ThreadPoolExecutor().submit(send, 'a').result()"} {
		dir := m.WriteProject("mail", map[string]string{"mailing.py": source + call})
		n.ExpectOutput(2, `mailing.py, line 6 calls \w+ during the import.*__main__`, "deploy", dir)
	}
	n.ExpectOutput(2, `line 6 calls send during the import`, "run", filepath.Join(m.WriteProject("mail", nil), "mailing.py"))
	if _, err := os.Stat(sent); err == nil {
		t.Error("a body has run")
	}
	const allowed = "[tool.coflux]\nimport-calls = 'allow'"
	dir := m.WriteProject("mail", map[string]string{"mailing.py": source + "newsletter()", "pyproject.toml": allowed})
	n.ExpectCLI(`^R\w+`, "run", filepath.Join(dir, "mailing.py"))
	n.ExpectOutput(0, `serving mailing/newsletter`, "deploy", "--replace", dir)
	if _, err := os.Stat(sent); err != nil {
		t.Errorf("the allowed call has not run: %v", err)
	}

	const caught = "try: newsletter()\nexcept Exception: pass"
	const warning = `mailing.py, line 6 calls newsletter during the import, which was refused`
	m.WriteProject("mail", map[string]string{"mailing.py": source + caught, "pyproject.toml": ""})
	n.ExpectOutput(0, warning, "deploy", dir)
	n.ExpectOutput(0, "note: deployment mail: "+warning, "doctor", "--skip", "disks,backups,quorum")
}

func TestSlipsGetWarnings(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("slips.py", `
from coflux import select, task, workflow
@task
def echo(*values): return values
@workflow
def hello(name: str): return name
@workflow
def mapped(): return echo.map(["ann", "joe"], "hi")
@workflow
def tested(): return "blocked" if echo.submit() else "shipped"
@workflow
def compared(): return echo.submit() == False
@workflow
def used():
    handles = [echo.submit() for _ in range(6)]
    handles[0].result()
    assert all(handles)
    for use, handle in zip([id, type(handles[0]).result, type(handles[0]).cancel, echo, lambda h: select([h]), lambda h: h.poll()], handles):
        if handle:
            use(handle)
`)
	n := m.Add("--repo", "slips")
	m.Ready()
	n.ExpectOutput(2, `use -a name=Joe`, "submit", "slips/hello", "name=Joe")
	n.ExpectOutput(0, ``, "submit", "slips/hello", `"name=Joe"`)
	n.ExpectOutput(2, `use -a name=Joe`, "schedules", "create", "daily", "slips/hello", "name=Joe", "--every", "24h")
	n.ExpectFailure(`argument 2 of echo.map\(\) is a string`, "submit", "slips/mapped")
	n.ExpectOutput(0, `slips.py, line 10 tests a handle`, "submit", "slips/tested")
	n.ExpectOutput(0, `slips.py, line 12 tests a handle`, "submit", "slips/compared")
	for _, args := range [][]string{{"slips/used"}, {"slips/hello", "a=b"}} {
		if o := n.CLI(append([]string{"submit"}, args...)...); o.Status != 0 || strings.Contains(o.Stdout+o.Stderr, "warning") {
			t.Errorf("%s: %s", args, o)
		}
	}
}

func TestBatchedCallsShareEventLoop(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("looping.py", `
import asyncio
from coflux import task, workflow
slots = asyncio.Semaphore(1)
async def request(i):
    async with slots:
        return await asyncio.wait_for(asyncio.sleep(0.001, i), 600)
async def both(i): return sum(await asyncio.gather(request(i), request(i)))
fetch, reused = task(both), task(both, name="reused", reuse_process=True)
def calls(): return sum(fetch.map(range(4), chunksize=4) + [reused(i) for i in range(4)] + reused.map(range(4), chunksize=2))
plain, durable, strict = workflow(calls, name="plain"), workflow(calls, name="durable", durable=True), workflow(calls, name="strict", strict=True)
`)
	n := m.Add("--repo", "looping")
	m.Ready()
	for _, name := range []string{"plain", "durable", "strict", "plain"} {
		n.ExpectCLI("^36\n", "submit", "--result", "looping/"+name)
	}
}
