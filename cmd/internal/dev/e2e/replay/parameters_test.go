//go:build e2e

package replay

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// billing has NEW in each place where a later version inserts a parameter.
const billing = `
import os, time

import coflux, coflux._client._jobs
from coflux import task, workflow

DIR = "DIRECTORY"


def require(gate):
    if not os.path.exists(os.path.join(DIR, gate)):
        raise ConnectionError("down")


def report(values):
    return f"{values.get('discount', 0)}/{values['cents']}"


@task
def charge(ref, NEWcents=0):
    require("open")
    return report(locals())


@workflow(durable=True)
def failing(ref, NEWcents: int = 0):
    require("open")
    return report(locals())


@workflow(durable=True)
def calling(ref):
    return charge(ref, cents=900)


@workflow(durable=True)
def parent(ref):
    return failing(ref, cents=900)


@workflow(durable=True, once="pay:{ref}")
def keyed(ref, NEWcents: int = 0):
    require("open")
    return report(locals())


@workflow(strict=True)
def waiting(ref, NEWcents: int = 0):
    coflux.wait_for_event(ref)
    return report(locals())


@workflow(strict=True)
def subscription(ref, *, NEWcents: int = 0):
    if cents:
        return report(locals())
    coflux.wait_for_event(ref)
    coflux.continue_as_new(ref, cents=900)


@workflow
def source():
    return "t"


@workflow(on=coflux.finished("source"))
def triggered(NEWcents=0):
    require("open")
    return report(locals())


@task(retries=coflux.Retries(None, backoff=(0.2, 0.2)))
def retried(ref, NEWcents=0):
    open(os.path.join(DIR, "tried"), "w").close()
    return f"{locals()['discount']}/{cents}"


@task(cache=coflux.Cache(code=False))
def cached(ref, NEWcents=0):
    return cents


@workflow
def relay(job):
    return coflux._client._jobs.start(coflux._client._jobs.Job.loads(job))


@workflow
def retrying():
    first = retried("a", cents=900)  # it succeeds once the file has been edited
    return [first, *retried.map(["b", "c"], [901, 902], chunksize=2)]
`

// writeBilling writes a version of billing that has inserted a parameter, or "" for none.
func writeBilling(m *e2e.Mesh, inserted string) {
	m.Write("billing.py", strings.NewReplacer("DIRECTORY", m.Dir, "NEW", inserted).Replace(billing))
}

func startBilling(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'billing'\nmodules = ['billing']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	writeBilling(m, "")
	n.ExpectCLI("", "deploy", m.Code)
	return m, n
}

var runIDPattern = regexp.MustCompile(`\bR[0-9A-Za-z]{5,}`)

// A deploy inserts a parameter, and every kind of stored call then runs with the new code.
func TestArgumentsKeepTheirNames(t *testing.T) {
	t.Parallel()
	m, n := startBilling(t)
	runs := map[string]string{}
	for name, workflow := range map[string]string{"rerun": "failing", "retry": "failing", "repair": "failing", "once": "keyed", "move": "waiting"} {
		runs[name] = e2e.SubmitNoWait(n, "billing/"+workflow, name, "-a", "cents=900")
	}
	for _, workflow := range []string{"calling", "parent", "subscription"} {
		runs[workflow] = e2e.SubmitNoWait(n, "billing/"+workflow, workflow)
	}
	hook := e2e.Document[e2e.CreatedWebhook](n, "webhooks", "add", "orders", "billing/failing")
	callWebhook := func() string {
		return runIDPattern.FindString(m.SendForm(hook.AddressWithSecret, "ref=hook&cents=900", 202))
	}
	runs["webhook"] = callWebhook()
	n.ExpectCLI("", "submit", "billing/source")
	n.AwaitOutput("failed", "runs", "list", "--workflow", "triggered")
	runs["trigger"] = runIDPattern.FindString(n.ExpectCLI("", "runs", "list", "--workflow", "triggered"))
	n.ExpectCLI("", "schedules", "create", "yearly", "billing/failing", "scheduled", "900", "--cron", "@yearly")
	for _, name := range []string{"rerun", "retry", "repair", "once", "calling", "parent", "webhook", "trigger"} {
		n.AwaitFailure(runs[name], "down")
	}
	awaitEventWaits(n, "move", 1)
	awaitEventWaits(n, "subscription", 1)
	n.ExpectCLI("", "workspaces", "pause")
	runs["queued"] = e2e.SubmitNoWait(n, "billing/failing", "queued", "900")
	n.ExpectCLI("", "backfill", "billing/failing", "-a", "ref=backfill", "--each", "cents=900,901", "--at-most", "1", "--no-wait")

	writeBilling(m, "discount=0, ")
	output := n.CLI("deploy", m.Code)
	if text := output.Stdout + output.Stderr; !strings.Contains(text, "first parameter receives the events") || strings.Count(text, "by position") != 1 ||
		!strings.Contains(text, "billing/cached now has the parameter discount in place of cents. Its cache") {
		t.Errorf("the deploy must warn only about the trigger and the cache:\n%s", output)
	}
	m.Must(os.WriteFile(filepath.Join(m.Dir, "open"), nil, 0o600))
	n.ExpectCLI("", "runs", "move", "--queued", "--yes")
	n.ExpectCLI("", "workspaces", "resume")
	n.ExpectCLI("2 of 2 runs", "runs", "check", runs["move"], runs["rerun"])
	n.ExpectCLI("1 run moved", "runs", "move", runs["move"])
	n.ExpectCLI("", "failures", "retry", runs["retry"], "--yes")
	for _, name := range []string{"rerun", "once", "webhook", "trigger"} {
		n.ExpectCLI("", "runs", "rerun", runs[name])
	}
	n.ExpectCLI("", "runs", "repair", runs["repair"], "--arg", "discount=5")
	for name, argument := range map[string]string{"calling": "ref=other", "parent": "1=other"} {
		// The call of the new code has one more argument than the one that was repaired.
		n.ExpectFailure("may repeat an earlier one", "runs", "repair", runs[name], "--arg", argument)
		followHint(t, n, runs[name], reuseCommand)
	}
	n.ExpectCLI("", "events", "send", "move", "true")
	n.ExpectCLI("", "events", "send", "subscription", "true")
	runs["new webhook"] = callWebhook()
	runs["schedule"] = e2e.Document[struct{ RunID string }](n, "schedules", "run", "yearly").RunID
	n.ExpectResult(runs["once"], `"0/900"`)
	runs["same key"] = e2e.SubmitNoWait(n, "billing/keyed", "once", "-a", "cents=900")
	n.AwaitFailure(e2e.SubmitNoWait(n, "billing/keyed", "once", "-a", "cents=901"), "different arguments")

	for name, run := range runs {
		want := map[string]string{"repair": `"5/900"`, "trigger": `"0/t"`}[name]
		if want == "" {
			want = `"0/900"`
		}
		if result, err := m.Result(n, run, e2e.WaitTimeout); err != nil || !strings.Contains(string(result.Raw), want) {
			t.Errorf("%s: the result is %+v (%v), want %s", name, result, err, want)
		}
	}
	n.AwaitOutput("completed.*901|901.*completed", "runs", "list", "--search", "901", "--workflow", "failing")
	n.ExpectResult(runIDPattern.FindString(n.ExpectCLI("", "runs", "list", "--search", "901", "--workflow", "failing")), `"0/901"`)
}

// Each command refuses arguments that do not fit, and a rename needs no decision.
func TestArgumentsThatDoNotFit(t *testing.T) {
	t.Parallel()
	m, n := startBilling(t)
	deploy := func(warning string, replacements ...string) {
		writeBilling(m, "")
		m.Write("billing.py", strings.NewReplacer(replacements...).Replace(m.Read("billing.py")))
		n.ExpectOutput(0, warning, "deploy", m.Code)
	}
	failed, task := e2e.SubmitNoWait(n, "billing/failing", "a", "900"), e2e.SubmitNoWait(n, "billing/calling", "b")
	waiting, subscription := e2e.SubmitNoWait(n, "billing/waiting", "c", "900"), e2e.SubmitNoWait(n, "billing/subscription", "d")
	n.ExpectCLI("", "schedules", "create", "yearly", "billing/failing", "e", "900", "--cron", "@yearly")
	n.AwaitFailure(failed, "down")
	n.AwaitFailure(task, "down")
	awaitEventWaits(n, "c", 1)
	awaitEventWaits(n, "d", 1)
	m.Must(os.WriteFile(filepath.Join(m.Dir, "open"), nil, 0o600))

	const problem = "no longer has the parameter cents"
	deploy(problem, "cents: int = 0", "discount=0, amount=0", "ref, cents=0", "ref")
	for _, args := range [][]string{{"runs", "rerun", failed}, {"runs", "check", failed}, {"runs", "check", waiting}, {"runs", "move", waiting},
		{"failures", "retry", failed, "--yes"}, {"runs", "repair", failed, "--arg", "ref=x"}, {"runs", "rerun", task + ":2"}} {
		n.ExpectFailure(problem, args...)
	}
	n.ExpectOutput(0, problem, "schedules", "next", "yearly")
	n.ExpectCLI("", "events", "send", "d", "true")
	n.AwaitFailure(subscription, problem)
	n.ExpectOutput(0, "Step 2 succeeded", "runs", "rerun", task+":2", "--same-version")

	deploy(problem, "cents", "amount") // a rename is no different
	for _, args := range [][]string{{"runs", "rerun", failed}, {"runs", "move", waiting}} {
		n.ExpectFailure(problem, args...)
	}
	n.ExpectCLI("", "runs", "rerun", failed, "--same-version")
	n.ExpectCLI("", "events", "send", "c", "true")
	for _, run := range []string{failed, waiting} {
		n.ExpectResult(run, `"0/900"`)
	}
}

// On a node with --repo, a retry and a batch run the edited file, while their caller has the old one.
func TestRetryWithEditedParameters(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	writeBilling(m, "")
	n := m.Add("--path", m.Code, "--repo", "billing", "--reload")
	m.Ready()
	run := e2e.SubmitNoWait(n, "billing/retrying")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if _, err := os.Stat(filepath.Join(m.Dir, "tried")); err != nil {
			return err.Error()
		}
		return ""
	})
	writeBilling(m, "discount=0, ")
	n.ExpectResult(run, `["0/900","0/901","0/902"]`)
}

// oldApplication submits a call in each way that a client has.
const oldApplication = `
import sys
import coflux, coflux._client._jobs
from billing import failing, relay

client, job = coflux.Client(sys.argv[1]), coflux._client._jobs.Job.of(failing, ["a"], {"cents": 900}).dumps()
print(client.submit(failing, "a", cents=900).result(), client.submit_many(failing, "bc", [901, 902])[1].result(), end=" ")
for run in coflux._client._jobs.submit(client, coflux._client._jobs.Job.loads(job)), client.submit(relay, job).result():
    print(client.run(run).result(), end=" ")
`

// An application and its outbox still have the old parameters.
func TestClientWithOldParameters(t *testing.T) {
	t.Parallel()
	m, n := startBilling(t)
	m.Must(os.WriteFile(filepath.Join(m.Dir, "open"), nil, 0o600))
	for _, c := range []struct{ parameters, want string }{
		{"discount=0, cents: int = 0", "0/900 0/902 0/900 0/900"},
		{"discount=0, *, cents: int = 0, note=''", "0/900 0/902 0/900 0/900"},
		{"discount=0", `failing has no parameter "cents"`},
		{"discount=0, amount=0", `failing has no parameter "cents"`},
	} {
		m.Write("billing.py", strings.Replace(m.Read("billing.py"), "failing(ref, cents: int = 0", "failing(ref, "+c.parameters, 1))
		n.ExpectCLI("", "deploy", m.Code)
		writeBilling(m, "")
		python := exec.CommandContext(t.Context(), "python3", "-B", "-c", oldApplication, n.Host())
		python.Dir, python.Env = m.Code, append(e2e.Environment(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
		if output, _ := python.CombinedOutput(); !strings.Contains(string(output), c.want) {
			t.Errorf("with %s, the application has printed %s, want %s", c.parameters, output, c.want)
		}
	}
}

func TestClientWithOldFileParameter(t *testing.T) {
	t.Parallel()
	const source = "import coflux\n\n@coflux.workflow\ndef load(%s):\n    return [title, open(data).read()]\n"
	m, n := startBilling(t)
	m.Write("billing.py", fmt.Sprintf(source, "title: str, data: coflux.File"))
	n.ExpectCLI("", "deploy", m.Code)
	m.Write("billing.py", fmt.Sprintf(source, "data: coflux.File, title: str"))
	m.Write("data.txt", "rows")
	const application = "import sys, coflux, billing; print(coflux.Client(sys.argv[1]).submit(billing.load, 'data.txt', 'May').result())"
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", application, n.Host())
	python.Dir, python.Env = m.Code, append(e2e.Environment(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	if output, _ := python.CombinedOutput(); !strings.Contains(string(output), "['May', 'rows']") {
		t.Errorf("the application has printed %s", output)
	}
}

// A stub in another deployment still has the old parameters.
func TestStubWithOldParameters(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--path", t.TempDir())
	m.Ready()
	const caller = `
from coflux import stub, workflow

@stub("prices")
def price(ref, cents): ...

@workflow
def order():
    return [price("a", 900), *price.map(["b", "c"], [901, 902])]
`
	const callee = "from coflux import task\n@task\ndef price(ref, discount=0, cents=0):\n    return cents - discount\n"
	n.ExpectCLI("", "deploy", m.WriteProject("prices", map[string]string{"prices.py": callee}))
	n.ExpectCLI("", "deploy", m.WriteProject("orders", map[string]string{"orders.py": caller}))
	n.ExpectResult(e2e.SubmitNoWait(n, "orders/order"), "[900,901,902]")
}
