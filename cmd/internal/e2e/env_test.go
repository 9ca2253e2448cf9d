package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// envModule reads its configuration at import, as a settings module does.
const envModule = `
import os, time
from coflux import task, workflow
from boot import DB

KEY = os.environ.get("KEY", "")
SEES_OWN = "OWN" in os.environ
ZONE = time.tzname[0]
if DB == "broken":
    print("connecting with", KEY)
    raise ValueError("cannot connect with " + KEY)

def seen():
    return f"{DB}{len(KEY)}"

@task
def forked(item=0):
    return seen()

@task(reuse_process=True)
def reused():
    return seen()

@task(secrets="OWN")
def own():
    return [SEES_OWN, "OWN" in os.environ]

@workflow
def check():
    return sorted({seen(), forked(), reused(), *forked.map(range(20))})

@workflow
def isolation():
    print("the key is", KEY)
    return [own(), "OWN" in os.environ, ZONE]

@workflow(durable=True)
def held(gate):
    first = forked()
    open(gate + ".started", "w").close()
    while not os.path.exists(gate):
        time.sleep(0.02)
    return [first, *check()]

@workflow(schedule=os.environ.get("CRON", "1 1 1 1 *"))
def yearly():
    pass

if DB == "two":
    import plugin
`

func (n *node) setSecret(name, value string) {
	n.m.t.Helper()
	file := filepath.Join(n.m.t.TempDir(), "value")
	if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
		n.m.t.Fatal(err)
	}
	n.expectCLI("", "secrets", "set", name, "--file", file)
}

// awaitCLI repeats a command until its output, without whitespace, matches want.
func (n *node) awaitCLI(want string, args ...string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if o := n.cli(args...); !regexp.MustCompile(want).MatchString(strings.Join(strings.Fields(o.stdout+o.stderr), "")) {
			return "coflux " + strings.Join(args, " ") + ": want " + want + " in\n" + o.String()
		}
		return ""
	})
}

// TestEnvAtImport changes variables and project secrets under each way of serving code.
func TestEnvAtImport(t *testing.T) {
	t.Parallel()
	slow(t)
	for _, mode := range []string{"deploy", "repo", "spawn", "worker"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			m := newMesh(t)
			m.write("shop.py", envModule)
			m.write("plugin.py", "import coflux\n\n@coflux.workflow\ndef extra():\n    return 'enabled'\n")
			m.write("boot.py", "import os\n\nDB = os.environ.get('DB', 'fallback')\n\ndef setup():\n    pass\n")
			m.write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nsetup = 'boot:setup'\nmodules = ['shop']\nsecrets = ['KEY']\n")
			n := m.add(map[string][]string{"repo": {"--repo", "shop"}, "spawn": {"--repo", "shop", "--executor", "spawn", "--reload"}}[mode]...)
			switch n.awaitCLI("Novariables", "env", "list"); mode {
			case "deploy":
				n.awaitCLI("hasnosecretKEY", "deploy", m.code)
			case "repo":
				n.awaitCLI("hasnosecretKEY", "nodes")
			}
			const key = "canary-4711"
			n.setSecret("KEY", key)
			n.setSecret("OWN", "only-for-one-task")
			n.expectCLI("Set DB, TZ", "env", "set", "DB=one", "TZ=XYZ-3")
			switch mode {
			case "deploy":
				n.expectCLI("", "deploy", m.code)
			case "worker":
				m.startWorker(n.host(), "shop")
			}
			result := func(want, workflow string) {
				t.Helper()
				if got := compact(n.expectCLI("", "submit", "--result", workflow)); got != want {
					t.Errorf("%s returned %s, want %s", workflow, got, want)
				}
			}
			n.awaitCLI(`\["one11"\]`, "submit", "--result", "shop/check")
			result(`[[false,true],false,"XYZ"]`, "shop/isolation")

			gate := filepath.Join(m.dir, "gate")
			run := regexp.MustCompile(`run: (R\w+)`).FindStringSubmatch(n.expectCLI("", "submit", "--no-wait", "shop/held", gate))[1]
			await(t, waitTimeout, func() string {
				if _, err := os.Stat(gate + ".started"); err != nil {
					return err.Error()
				}
				return ""
			})
			n.expectCLI("", "env", "set", "DB=two", "CRON=2 2 2 2 *")
			result(`["two11"]`, "shop/check")
			n.setSecret("KEY", key+"-rotated")
			result(`["two19"]`, "shop/check")
			n.awaitCLI(`2222\*`, "schedules", "list")
			n.awaitCLI("enabled", "submit", "--result", "plugin/extra")

			n.hardKill()
			n.start()
			if err := os.WriteFile(gate, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			n.awaitCLI(`^\["one11","one19"\]$`, "runs", "result", run)

			o := n.cli("env", "set", "DB", "broken")
			if o.status != 0 || mode != "worker" && !regexp.MustCompile(`cannot connect with \*\*\*|still importing`).MatchString(o.stderr) {
				t.Errorf("a change that breaks the import: %s", o)
			}
			n.awaitCLI(`cannotconnectwith\*\*\*`, "submit", "--result", "shop/check")
			if mode == "deploy" {
				n.awaitCLI(`cannotconnectwith\*\*\*`, "deployments")
			}
			n.expectCLI("Deleted DB", "env", "delete", "DB")
			result(`["fallback19"]`, "shop/check")

			n.gracefulStop()
			for path, text := range m.files() {
				if strings.Contains(text, key) {
					t.Errorf("%s contains the secret", path)
				}
			}
		})
	}
}

// TestEnvOnThreeNodes changes a variable while a node is down, and with a cached result.
func TestEnvOnThreeNodes(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	m.write("shop.py", `
import os
from coflux import Cache, task, trigger, workflow

DB = os.environ.get("DB")

@task
def read():
    return DB

@task(cache=Cache(code=True))
def cached():
    return DB

if DB == "one":
    @workflow(on=trigger(lambda state: [], every="1h"))
    def relay(item):
        pass

@workflow
def check(nodes: str):
    return [cached(), *(read.with_requires({"node": node})() for node in nodes.split())]
`)
	a, b, c := m.add(), m.add(), m.add()
	m.ready()
	check := []string{"submit", "--result", "shop/check", a.name + " " + b.name + " " + c.name}
	if o := b.cli("env", "set", "DB=one"); o.status != 0 || strings.Contains(o.stderr, "cache=") {
		t.Fatalf("without cached results: %s", o)
	}
	a.expectCLI("", "deploy", m.code)
	if got := compact(c.expectCLI("", check...)); got != `["one","one","one","one"]` {
		t.Errorf("before the change: %s", got)
	}
	c.hardKill()
	b.awaitCLI("SetDB.*taskswithcache=stillreturn", "env", "set", "DB=two")
	c.start()
	if got := compact(a.expectCLI("", check...)); got != `["two","two","two","two"]` {
		t.Errorf("after the change: %s", got)
	}
	if o := a.cli("env", "set", "DB=one"); !regexp.MustCompile(`trigger added: shop/relay|still importing`).MatchString(o.stderr) {
		t.Errorf("a change that adds a trigger: %s", o)
	}
}

// TestProjectSecretsStayInTheirProject serves two projects, of which one lists a secret.
func TestProjectSecretsStayInTheirProject(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	const source = "import os\nfrom coflux import workflow\n\nSEEN = 'KEY' in os.environ\n\n@workflow\ndef seen():\n    return [SEEN, 'KEY' in os.environ]\n"
	m.write("first.py", source)
	m.write("pyproject.toml", "[tool.coflux]\nsecrets = ['KEY']\n")
	if err := os.Mkdir(filepath.Join(m.code, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	m.write("other/second.py", source)
	m.write("leaks.py", "import os\nfrom coflux import workflow\n\n@workflow\ndef connect(url=os.environ['KEY']):\n    pass\n")
	n := m.add("--path", filepath.Join(m.code, "other"), "--repo", "first", "--repo", "second", "--repo", "leaks")
	n.awaitCLI("Nosecrets", "secrets", "list")
	n.setSecret("KEY", "canary-4711")
	n.awaitCLI(`^\[true,true\]$`, "submit", "--result", "first/seen")
	n.awaitCLI(`^\[false,false\]$`, "submit", "--result", "second/seen")
	n.awaitCLI("parametercontainsthesecretKEY", "nodes")
}
