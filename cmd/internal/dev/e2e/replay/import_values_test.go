//go:build e2e

package replay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const dailyModule = `
import os, random, tempfile, time, uuid
from datetime import datetime, timedelta, timezone
import coflux
from coflux import task, workflow
from stamps import stamp

SINCE = datetime.now(timezone.utc) - timedelta(days=1)
BATCH, OTHER = uuid.uuid4().hex, uuid.uuid4().hex
DRAWS = [random.randint(0, 10**12) for _ in range(3)]
STAMP = stamp()
URL = random.choice([os.environ.get("DB_URL", "dev")])
PID = os.getpid()

@task
def export(*values):
    return list(values)

def first(marker):
    is_first = not os.path.exists(marker)
    open(marker, "w").close()
    return is_first

def work(how, marker, until):
    values = [str(SINCE), BATCH, OTHER, DRAWS, STAMP, until]
    assert URL == "postgres://" + "production" and PID == os.getpid() and stamp() != STAMP
    assert export(*values) == values
    with open(marker + ".log", "a") as log:
        print(values, file=log)
    if first(marker):
        if how == "crash":
            os._exit(1)
        if how == "suspend":
            coflux.suspend()
        raise ValueError("first attempt")
    return BATCH

@workflow(durable=True, secrets=["DB_URL"])
def daily(how, marker, until=time.time_ns()):
    return work(how, marker, until)

@workflow(durable=True, secrets=["DB_URL"], reuse_process=True)
def reused(how, marker, until=time.time_ns()):
    return work(how, marker, until)

@workflow
def day(stamp=str(time.time_ns()), unused=0):
    return stamp

@task(cache=True)
def cached():
    return BATCH

@workflow
def calls_cached():
    return cached()
`

func TestReplayGetsTheImportValuesOfItsFirstAttempt(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Nodes[0]
	dir := m.WriteProject("daily", map[string]string{
		"daily.py":       dailyModule,
		"stamps.py":      "import time\ndef stamp():\n    return time.time_ns()\n",
		"pyproject.toml": "[tool.coflux]\nmodules = ['daily']\n",
	})
	m.Write("url.txt", "postgres://production")
	n.ExpectCLI("", "secrets", "set", "DB_URL", "--file", m.Code+"/url.txt")
	n.ExpectCLI("", "deploy", dir)
	seen := map[string]bool{}
	for i, call := range []string{"daily crash", "daily suspend", "daily rerun", "reused rerun"} {
		target, how, _ := strings.Cut(call, " ")
		name := fmt.Sprintf("marker%d", i)
		marker := m.Code + "/" + name
		run := e2e.SubmitNoWait(n, "daily/"+target, how, marker)
		if how == "rerun" {
			n.ExpectOutcome(run, "first attempt")
			m.Write(name+"-warm", "")
			// It leaves a reusable process with other values.
			m.Value(n, e2e.SubmitNoWait(n, "daily/"+target, how, marker+"-warm"))
			n.ExpectCLI("", "runs", "rerun", run)
		}
		n.ExpectOutcome(run, `^"[0-9a-f]{32}"$`)
		attempts := strings.Split(strings.TrimSpace(m.Read(name+".log")), "\n")
		if len(attempts) != 2 || attempts[0] != attempts[1] || seen[attempts[0]] {
			t.Errorf("%s: the attempts saw %q", call, attempts)
		}
		seen[attempts[0]] = true
		n.ExpectCLI(`the import called uuid.uuid4\(\) for daily`, "runs", "observations", run)
	}
	for _, args := range [][]string{{"daily/day", "--arg", "unused=1"}, {"daily/calls_cached"}} {
		var results []string
		for range 2 {
			results = append(results, m.Value(n, e2e.SubmitNoWait(n, args...)))
		}
		if results[0] == results[1] {
			t.Errorf("%s returned %s twice", args[0], results[0])
		}
	}
}
