//go:build e2e

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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

func setSecret(n *e2e.Node, name, value string) {
	n.Mesh.T.Helper()
	file := filepath.Join(n.Mesh.T.TempDir(), "value")
	if err := os.WriteFile(file, []byte(value), 0o600); err != nil {
		n.Mesh.T.Fatal(err)
	}
	n.ExpectCLI("", "secrets", "set", name, "--file", file)
}

// awaitCLI repeats a command until its output, without whitespace, matches want.
func awaitCLI(n *e2e.Node, want string, args ...string) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if o := n.CLI(args...); !regexp.MustCompile(want).MatchString(strings.Join(strings.Fields(o.Stdout+o.Stderr), "")) {
			return "coflux " + strings.Join(args, " ") + ": want " + want + " in\n" + o.String()
		}
		return ""
	})
}

// TestEnvAtImport changes variables and project secrets under each way of serving code.
func TestEnvAtImport(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"deploy", "repo", "spawn", "worker"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			m := e2e.NewMesh(t)
			m.Write("shop.py", envModule)
			m.Write("plugin.py", "import coflux\n\n@coflux.workflow\ndef extra():\n    return 'enabled'\n")
			m.Write("boot.py", "import os\n\nDB = os.environ.get('DB', 'fallback')\n\ndef setup():\n    pass\n")
			m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nsetup = 'boot:setup'\nmodules = ['shop']\nsecrets = ['KEY']\n")
			n := m.Add(map[string][]string{"repo": {"--repo", "shop"}, "spawn": {"--repo", "shop", "--executor", "spawn", "--reload"}}[mode]...)
			switch awaitCLI(n, "Novariables", "env", "list"); mode {
			case "deploy":
				awaitCLI(n, "hasnosecretKEY", "deploy", m.Code)
			case "repo":
				awaitCLI(n, "hasnosecretKEY", "nodes")
			}
			const key = "canary-4711"
			setSecret(n, "KEY", key)
			setSecret(n, "OWN", "only-for-one-task")
			n.ExpectCLI("Set DB, TZ", "env", "set", "DB=one", "TZ=XYZ-3")
			switch mode {
			case "deploy":
				n.ExpectCLI("", "deploy", m.Code)
			case "worker":
				m.StartWorker(n.Host(), "shop")
			}
			result := func(want, workflow string) {
				t.Helper()
				if got := e2e.Compact(n.ExpectCLI("", "submit", "--result", workflow)); got != want {
					t.Errorf("%s returned %s, want %s", workflow, got, want)
				}
			}
			awaitCLI(n, `\["one11"\]`, "submit", "--result", "shop/check")
			result(`[[true,true],false,"XYZ"]`, "shop/isolation")

			gate := filepath.Join(m.Dir, "gate")
			run := regexp.MustCompile(`run: (R\w+)`).FindStringSubmatch(n.ExpectCLI("", "submit", "--no-wait", "shop/held", gate))[1]
			e2e.Await(t, e2e.WaitTimeout, func() string {
				if _, err := os.Stat(gate + ".started"); err != nil {
					return err.Error()
				}
				return ""
			})
			n.ExpectCLI("", "env", "set", "DB=two", "CRON=2 2 2 2 *")
			result(`["two11"]`, "shop/check")
			setSecret(n, "KEY", key+"-rotated")
			result(`["two19"]`, "shop/check")
			awaitCLI(n, `2222\*`, "schedules", "list")
			awaitCLI(n, "enabled", "submit", "--result", "plugin/extra")

			n.HardKill()
			n.Start()
			if err := os.WriteFile(gate, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			awaitCLI(n, `^\["one11","one19"\]$`, "runs", "result", run)

			o := n.CLI("env", "set", "DB", "broken")
			if o.Status != 0 || mode != "worker" && !regexp.MustCompile(`cannot connect with \*\*\*|still importing`).MatchString(o.Stderr) {
				t.Errorf("a change that breaks the import: %s", o)
			}
			awaitCLI(n, `cannotconnectwith\*\*\*`, "submit", "--result", "shop/check")
			if mode == "deploy" {
				awaitCLI(n, `cannotconnectwith\*\*\*`, "deployments")
			}
			n.ExpectCLI("Deleted DB", "env", "delete", "DB")
			result(`["fallback19"]`, "shop/check")

			n.GracefulStop()
			for path, text := range m.Files() {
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
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	m.Write("shop.py", `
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
	a, b, c := m.Add(), m.Add(), m.Add()
	m.Ready()
	check := []string{"submit", "--result", "shop/check", a.Name + " " + b.Name + " " + c.Name}
	b.ExpectCLI("", "env", "set", "DB=one")
	a.ExpectCLI("", "deploy", m.Code)
	if got := e2e.Compact(c.ExpectCLI("", check...)); got != `["one","one","one","one"]` {
		t.Errorf("before the change: %s", got)
	}
	c.HardKill()
	awaitCLI(b, "SetDB", "env", "set", "DB=two")
	c.Start()
	if got := e2e.Compact(a.ExpectCLI("", check...)); got != `["two","two","two","two"]` {
		t.Errorf("after the change: %s", got)
	}
	if o := a.CLI("env", "set", "DB=one"); !regexp.MustCompile(`trigger added: shop/relay|still importing`).MatchString(o.Stderr) {
		t.Errorf("a change that adds a trigger: %s", o)
	}
}

// TestProjectSecretsStayInTheirProject serves two projects, of which one lists a secret.
func TestProjectSecretsStayInTheirProject(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	const source = "import os\nfrom coflux import workflow\n\nSEEN = 'KEY' in os.environ\n\n@workflow\ndef seen():\n    return [SEEN, 'KEY' in os.environ]\n"
	m.Write("first.py", source)
	m.Write("pyproject.toml", "[tool.coflux]\nsecrets = ['KEY']\n")
	if err := os.Mkdir(filepath.Join(m.Code, "other"), 0o700); err != nil {
		t.Fatal(err)
	}
	m.Write("other/second.py", source)
	m.Write("leaks.py", "import os\nfrom coflux import workflow\n\n@workflow\ndef connect(url=os.environ['KEY']):\n    pass\n")
	n := m.Add("--path", filepath.Join(m.Code, "other"), "--repo", "first", "--repo", "second", "--repo", "leaks")
	awaitCLI(n, "Nosecrets", "secrets", "list")
	setSecret(n, "KEY", "canary-4711")
	awaitCLI(n, `^\[true,true\]$`, "submit", "--result", "first/seen")
	awaitCLI(n, `^\[false,false\]$`, "submit", "--result", "second/seen")
	awaitCLI(n, "parametercontainsthesecretKEY", "nodes")
}
