//go:build e2e

package cli

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const plannedShop = `import os
import coflux
from coflux import Cache, task, workflow

REGION = os.environ["REGION"]
RATE = 2

@task(cache=True, retries=1)
def extract(day):
    return day

@task(cache=True)
def convert(amount):
    return amount * RATE

@task(cache=Cache(code=False))
def pinned(amount):
    return amount * RATE

@task(cache=True)
def total(day):
    return convert(extract(day))

@task
def score(customer):
    return 1

@task
def rank(customer):
    return 1

@workflow(schedule="0 6 * * *")
def nightly():
    return total(1)

@workflow(schedule="0 7 * * *")
def export():
    return extract(1)

@workflow(durable=True)
def onboard():
    coflux.sleep(3600)
    return convert(1)
`

const plannedCaller = `import coflux
from coflux import stub, workflow

@stub("shop")
def score(customer): ...

@stub("shop")
def rank(customer): ...

@stub("shop")
def never_existed(customer): ...

@workflow(on=coflux.finished("shop/export"))
def offer(run):
    return score("ann")
`

// as runs the CLI with a token.
func as(n *e2e.Node, token string, args ...string) e2e.Output {
	env := []string{"COFLUX_HOST=" + n.Host(), "COFLUX_TOKEN=" + token}
	return e2e.RunBinary(n.Mesh.T, n.Mesh.Dir, env, e2e.WaitTimeout, "coflux", args...)
}

func createToken(n *e2e.Node, args ...string) string {
	return e2e.Document[struct{ Token string }](n, append([]string{"tokens", "create"}, args...)...).Token
}

func TestDryRun(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Add("--workspace", "other") // it forwards the plans
	n.AwaitOutput(`(?s)n1.*n2`, "nodes")
	reader := createToken(n, "--role", "read")
	n.ExpectCLI("", "env", "set", "REGION=eu")
	shop := func(replacements ...string) string {
		return m.WriteProject(
			"shop",
			map[string]string{"shop.py": strings.NewReplacer(replacements...).Replace(plannedShop)},
		)
	}
	expect := func(status int, dir string, wanted ...string) {
		t.Helper()
		o := as(n, reader, "deploy", "--dry-run", dir)
		for _, want := range wanted {
			if o.Status != status || !strings.Contains(o.Stdout+o.Stderr, want) {
				t.Errorf("want status %d and %q:\n%s", status, want, o)
			}
		}
	}
	expect(0, shop(), "for the first time", "- added: shop/nightly", "schedule added: shop/nightly, 0 6 * * *")
	if deployed := e2e.Document[map[string]client.Deployment](n, "deployments"); len(deployed) > 0 {
		t.Fatalf("a dry run has deployed %v", deployed)
	}
	n.ExpectCLI("", "deploy", shop())
	n.ExpectCLI("", "deploy", m.WriteProject("offers", map[string]string{"offers.py": plannedCaller}))
	if o := as(
		n,
		reader,
		"deploy",
		"--dry-run",
		shop(),
	); o.Stdout != "shop 1 is already deployed in workspace default.\n" {
		t.Errorf("unchanged code:\n%s", o)
	}
	harmless := as(n, reader, "deploy", "--dry-run", shop("RATE = 2", "# in cents\nRATE = 2"))
	if harmless.Stdout != "shop would replace its version 1 in workspace default.\n" {
		t.Errorf("a comment:\n%s", harmless)
	}

	expect(0, shop("retries=1", "retries=5"), "default.\n\nTasks:\n- changed: shop/extract\n")
	expect(0, shop("score(customer):\n    return 1", "score(customer):\n    return 2"), "called by deployment offers")
	typo := map[string]string{"offers.py": strings.Replace(plannedCaller, "rank", "rnak", 1)}
	expect(1, m.WriteProject("offers", typo), "the stub for shop/rnak does not fit deployment shop", "has 1 problem")

	typo["offers.py"] = strings.Replace(plannedCaller, `stub("shop")`, `stub("shpo")`, 1)
	expect(0, m.WriteProject("offers", typo), "nothing serves the module of the stub for shpo/score")

	n.ExpectCLI("", "schedules", "create", "extra", "shop/export", "--cron", "0 8 * * *")
	e2e.SubmitNoWait(n, "shop/onboard")
	n.ExpectCLI("", "schedules", "pause", "shop/nightly")
	n.ExpectCLI("", "concurrency", "set", "api", "3")
	changed := shop(
		"RATE = 2",
		"RATE = 3",
		"0 6 * * *",
		"0 5 * * *",
		"def export",
		"def publish",
		"@task\ndef score(customer)",
		"@task(secrets=['MODEL_KEY'])\ndef score(customer, model)",
		"def rank",
		"def order",
	)
	expect(1, changed,
		"the secret MODEL_KEY is not set, and shop/score needs it",
		"deployment offers has a stub for shop/score, which would also require model",
		"deployment offers has a stub for shop/rank, which would not exist",
		"trigger offers/offer depends on shop/export, which does not exist",
		"schedule extra runs shop/export, which would not exist", "the plan has 5 problems",
		"schedule changed: shop/nightly, 0 5 * * *", "- removed: shop/export",
		"1 unfinished run of shop/onboard", "coflux runs check",
		"schedule shop/nightly is paused", "limit api is overridden with 3 at a time",
	)
	var plan client.DeployPlan
	m.Must(json.Unmarshal([]byte(as(n, reader, "deploy", "--dry-run", "-o", "json", changed).Stdout), &plan))
	if want := []string{"shop/convert", "shop/total"}; !slices.Equal(plan.Recomputed, want) {
		t.Errorf("recomputed: %v, want %v", plan.Recomputed, want)
	}
	if !maps.Equal(plan.WaitingRuns, map[string]int{"shop/onboard": 1}) {
		t.Errorf("waiting runs: %v", plan.WaitingRuns)
	}

	m.WriteProject("shop", map[string]string{"pyproject.toml": "[tool.coflux]\nenv.ZONE = 'a'\nlimits.db = 2\n"})
	expect(
		0,
		shop(`"REGION"`, `"ZONE"`),
		`variable ZONE: added ("a")`,
		"limit db: added (2)",
		"reads the variable ZONE",
	)

	const marker = "only-on-the-client"
	expect(2, shop("RATE = 2", "raise ValueError('"+marker+"')"), `File "shop.py"`, marker, "Nothing was changed")
	expect(2, m.WriteProject("other", map[string]string{"shop.py": plannedShop}), "already served by deployment shop")
	for path, content := range m.Files() {
		if strings.Contains(content, marker) && !strings.HasPrefix(path, changed) {
			t.Errorf("%s has the code of a dry run", path)
		}
	}
	if o := as(n, reader, "-w", "pr/7", "deploy", "--dry-run", shop()); !strings.Contains(o.Stderr, "creates nothing") {
		t.Errorf("a missing workspace:\n%s", o)
	}
}
