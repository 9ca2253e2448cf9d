//go:build e2e

package cli

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// Each cached task of cacheModule returns a new value whenever it runs.
const cacheModule = `
import configparser, functools, os, sqlite3, subprocess, uuid
from pathlib import Path
from coflux import Cache, task, workflow
from taxes import Tax

HERE = Path(__file__).parent
WAREHOUSE = HERE / "warehouse"
UNUSED = os.environ.get("UNRELATED")
SETTINGS = configparser.ConfigParser({"region": os.environ.get("REGION", "")})
os.environ["MODE"] = (HERE / "mode.conf").read_text()  # as load_dotenv() does

def stamp(*used):
    return uuid.uuid4().hex

@task(cache=True)
def pure():
    return stamp()

@task(cache=True)
def variable():
    return stamp(os.environ.get("VAT"))

@task(cache=True)
def imported():
    return stamp(SETTINGS.defaults())

@task(cache=True)
def dotenv():
    return stamp(os.environ["MODE"])

@task(cache=True, secrets="TOKEN")
def secret():
    return stamp(os.environ["TOKEN"])

def query(name):
    return (HERE / "sql" / f"{name}.sql").read_text()

@task(cache=True)
def computed(name):
    return stamp(query(name))

@task(cache=Cache(code=False))
def without_code(name):
    return stamp(query(name), os.environ.get("VAT"))

@task(cache=True)
def optional(name):
    return stamp((HERE / f"{name}.txt").exists())

@task(cache=True)
def native(name):
    sqlite3.connect(HERE / f"{name}.db").close()
    return stamp()

@task(cache=True)
def program():
    return stamp(subprocess.run(["ls", "-R"], cwd=WAREHOUSE, check=True))

@task
def child(name):
    return query(name), os.environ.get("VAT")

@task(cache=True)
def parent():
    return stamp(child.map(["daily"] * 30))

@task(cache=True, share_process=10)
async def shared(name):
    return stamp(query(name))

@task(cache=True)
def reads(path):
    return stamp(path.read_text())

@task(cache=True)
def writes(path):
    with open(path, "a") as log:
        log.write("line")
    return stamp()

@task(cache=True)
def exports(directory):
    (path := Path(directory, stamp())).write_text("")
    return path

@task(cache=True)
def method(tax):
    return stamp()

@workflow
def everything(outside: Path):
    calls = [
        pure.submit(), variable.submit(), imported.submit(), secret.submit(), computed.submit("daily"),
        without_code.submit("daily"), optional.submit("override"), native.submit("rates"), program.submit(),
        dotenv.submit(), parent.submit(), shared.submit("daily"), reads.submit(outside / "input.txt"),
        writes.submit(outside / "log.txt"), exports.submit(str(outside / "exports")), method.submit([Tax()]),
    ]
    return {call.target: str(call.result()) for call in calls}

@workflow(cache=True)
def report(path: Path):
    return path.read_text()

remembered = functools.cache(query)

@task(cache=True, reuse_process=True)
def reused(number):
    return remembered("daily")

@workflow
def numbered(first: int, second: int):
    return [reused(first), reused(second)]
`

// cacheProject changes one input of cacheModule after another.
type cacheProject struct {
	*e2e.Node
	isDeployed bool
	outside    string
	stamps     map[string]string
}

func newCacheProject(t *testing.T, isDeployed bool) *cacheProject {
	t.Helper()
	m := e2e.NewMesh(t)
	m.WriteProject("code", map[string]string{
		"pyproject.toml": "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\ninclude = ['rates.db']\n",
		"shop.py":        cacheModule, "README.md": "old", "other.py": "", "rates.db": "",
		"taxes.py":  "class Tax:\n    def rate(self): return 19\n",
		"mode.conf": "old", "sql/daily.sql": "old", "sql/other.sql": "old", "warehouse/models/margin.sql": "old",
	})
	p := &cacheProject{isDeployed: isDeployed}
	p.outside = m.WriteProject("outside", map[string]string{"input.txt": "old", "exports/keep": ""})
	if isDeployed {
		p.Node = m.Add()
	} else {
		p.Node = m.Add("--repo", "shop")
	}
	awaitCLI(p.Node, "Novariables", "env", "list")
	setSecret(p.Node, "TOKEN", "the-first-token")
	p.edit()
	awaitCLI(p.Node, "everything", "workflows", "list")
	return p
}

// edit changes files of the project.
func (p *cacheProject) edit(files ...string) {
	for _, file := range files {
		p.Mesh.Write(file, "# new")
	}
	if p.isDeployed {
		p.ExpectCLI("", "deploy", p.Mesh.Code)
	}
}

// expectRecomputed runs all tasks, and compares those that were not cached with want.
func (p *cacheProject) expectRecomputed(change, want string, flags ...string) {
	t := p.Mesh.T
	t.Helper()
	var stamps map[string]string
	output := p.ExpectCLI("", append([]string{"submit", "--result", "shop/everything", p.outside}, flags...)...)
	if err := json.Unmarshal([]byte(output), &stamps); err != nil {
		t.Fatalf("%s: %v: %s", change, err, output)
	}
	recomputed := slices.DeleteFunc(slices.Sorted(maps.Keys(stamps)), func(name string) bool {
		return p.stamps == nil || p.stamps[name] == stamps[name]
	})
	if got := strings.Join(recomputed, " "); got != want {
		t.Errorf("%s recomputed %q, want %q", change, got, want)
	}
	p.stamps = stamps
}

func TestCacheFollowsItsInputs(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"deploy", "repo"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			p := newCacheProject(t, mode == "deploy")
			p.expectRecomputed("the first run", "")
			p.edit("README.md", "other.py", "sql/other.sql")
			p.expectRecomputed("an unrelated file", "")
			p.edit("sql/daily.sql")
			p.expectRecomputed("a query", "computed parent shared")
			p.edit("warehouse/models/margin.sql", "rates.db", "override.txt")
			p.expectRecomputed("files that Python does not open", "native optional program")

			if p.isDeployed {
				p.Mesh.Write("taxes.py", "class Tax:\n    def rate(self): return 21\n")
				p.edit()
				p.expectRecomputed("the class of an argument", "method")
			}

			p.ExpectCLI("", "env", "set", "OTHER=1")
			p.expectRecomputed("an unrelated variable", "program")
			p.ExpectCLI("", "env", "set", "VAT=21", "REGION=north")
			p.expectRecomputed("variables", "imported parent program variable without_code")
			setSecret(p.Node, "TOKEN", "the-second-token")
			p.expectRecomputed("a secret", "secret")

			p.Mesh.WriteProject("outside", map[string]string{"input.txt": "new", "log.txt": ""})
			p.Mesh.Must(os.Remove(p.stamps["exports"]))
			p.expectRecomputed("files outside of the project", "exports reads")
			if p.isDeployed {
				p.edit("mode.conf")
				p.expectRecomputed("a variable that the import sets", "dotenv imported program")
				p.ExpectCLI("", "workspaces", "create", "preview", "--base", "default")
				p.Mesh.Add("--workspace", "preview")
				p.Mesh.Write("warehouse/models/margin.sql", "broken")
				awaitCLI(p.Node, "n2", "nodes", "-w", "preview")
				p.ExpectCLI("", "deploy", "-w", "preview", p.Mesh.Code)
				p.expectRecomputed("a preview", "program", "-w", "preview")
				p.ExpectCLI("", "env", "set", "-w", "preview", "VAT=7")
				p.expectRecomputed("a preview's variable", "parent program variable without_code", "-w", "preview")
			}
		})
	}
}

func TestCachedWorkflowReadsPathAndShowsOrigin(t *testing.T) {
	t.Parallel()
	p := newCacheProject(t, true)
	input := filepath.Join(p.outside, "input.txt")
	submit := func(want string) string {
		t.Helper()
		output := p.ExpectCLI("", "submit", "--no-wait", "shop/report", input)
		run := regexp.MustCompile(`run: (R\w+)`).FindStringSubmatch(output)[1]
		p.ExpectResult(run, want)
		return run
	}
	first := submit(`"old"`)
	p.edit("README.md")
	second := submit(`"old"`)
	p.ExpectCLI(`\(cached\) from run `+first+`, \d{4}-\d\d-\d\d \d\d:\d\d, shop version 1`, "runs", "inspect", second)
	steps := e2e.Document[client.Run](p.Node, "runs", "inspect", second).Steps
	origin := steps[second+":1"].Executions["1"].CachedFrom
	if origin == nil || origin.RunID != first || origin.At == 0 || origin.Version != 1 {
		t.Errorf("the origin is %+v", origin)
	}
	p.Mesh.Must(os.WriteFile(input, []byte("new"), 0o600))
	submit(`"new"`)
}

func TestCacheCoversWhatAReusedProcessRemembers(t *testing.T) {
	t.Parallel()
	p := newCacheProject(t, true)
	p.ExpectCLI(`"old",\s*"old"`, "submit", "--result", "shop/numbered", "1", "2")
	p.edit("sql/daily.sql")
	p.ExpectCLI(`"# new",\s*"# new"`, "submit", "--result", "shop/numbered", "2", "1")
}

// secretCacheModule derives a constant from a secret during its import.
const secretCacheModule = `
import os, uuid
from coflux import task, workflow

HEADER = os.environ["KEY"][::-1]

@task(cache=True)
def fetch():
    return [len(HEADER), uuid.uuid4().hex]

@workflow
def flow():
    return fetch()
`

func TestCacheKeyOmitsConstantsFromSecrets(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", secretCacheModule)
	m.Write("clock.py",
		"import time, coflux\n\nNOW = time.time()\n\n@coflux.workflow(cache=True)\ndef now():\n    return NOW\n")
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop', 'clock']\nsecrets = ['KEY']\n")
	n := m.Add()
	awaitCLI(n, "Novariables", "env", "list")
	run := func() (result, key string) {
		t.Helper()
		output := n.ExpectCLI("", "submit", "--no-wait", "shop/flow")
		id := regexp.MustCompile(`run: (R\w+)`).FindStringSubmatch(output)[1]
		n.ExpectCLI("", "runs", "inspect", "--wait", id)
		result = n.ExpectCLI("", "runs", "result", id)
		document := n.ExpectCLI("", "runs", "inspect", id, "-o", "json")
		return result, regexp.MustCompile(`"cacheKey": *"\w+"`).FindString(document)
	}
	setSecret(n, "KEY", "the-first-key")
	n.ExpectCLI("", "deploy", m.Code)
	first, firstKey := run()
	if again, _ := run(); again != first {
		t.Errorf("the result %s has changed to %s", first, again)
	}
	setSecret(n, "KEY", "the-other-key")
	if second, key := run(); second == first || key != firstKey || key == "" {
		t.Errorf("another secret gives %s with %s, after %s with %s", second, key, first, firstKey)
	}
	now := n.ExpectCLI("", "submit", "--result", "clock/now")
	if n.ExpectCLI("", "submit", "--result", "clock/now") == now {
		t.Error("a workflow has returned the time of an earlier import")
	}
}
