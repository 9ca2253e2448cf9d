//go:build e2e

package cli

import (
	"cmp"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const editionLine = "[tool.coflux]\nedition = \"2027\"\n"

const defaultsShop = `
import coflux

@coflux.workflow(retries=3, cache=True)
def price(item):
    return item

@coflux.workflow(durable=True)
def order():
    questions = [coflux.Prompt("Refund?", bool).submit() for _ in range(2)]
    for question in questions:
        question.cancel()
    return ["strict" if order.strict else "lenient", len({question.id for question in questions})]
`

// defaultOrder is the result of a strict order whose identical questions do not share an answer.
const defaultOrder = `["strict",2]`

const defaultsStub = `
import coflux, shop

@coflux.stub("shop", name="price", type="workflow", retries=3, cache=True)
def stub(item): ...
`

// defaultsClient prints the IDs of runs, each after a label.
const defaultsClient = defaultsStub + `
client = coflux.Client()
immediate, unhashed = coflux.Retries(2, backoff=(0, 0)), coflux.Cache(code=False)
for label, workflow in {
    "imported": shop.price,
    "stub": stub,
    "overridden": shop.price.with_retries(2).with_cache(60),
    "object": shop.price.with_retries(coflux.Retries(2)),
    "explicit": shop.price.with_retries(immediate).with_cache(unhashed),
}.items():
    print(label, client.submit(workflow, label).id)
print("many", client.submit_many(stub, ["a", "b"])[1].id)
print("uncached", client.submit(shop.order.with_retries(2).with_cache(True)).id)
`

// newDefaultsMesh returns a mesh of one node that has not used any newer format yet.
func newDefaultsMesh(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	n := m.Add("--repo", "flows")
	m.Ready()
	return m, n
}

func runPythonClient(n *e2e.Node, dir, program string) (output string) {
	t := n.Mesh.T
	t.Helper()
	python := exec.CommandContext(t.Context(), cmp.Or(e2e.LibrariesPython(), "python3"), "-B", "-c", program)
	python.Dir = dir
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	out, err := python.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// expectDefaultOptions checks whether the workflow of a run has the default backoff, and a hash of
// its code in the version of its cache.
func expectDefaultOptions(n *e2e.Node, label, run string, want bool) {
	n.Mesh.T.Helper()
	doc := e2e.Compact(n.Mesh.RunDocumentJSON(n, run))
	hasBackoff := strings.Contains(doc, `"backoffMax":600000,"backoffMin":5000,"exponential":true`)
	if hasBackoff != want || strings.Contains(doc, `"version":"+`) != want || strings.Contains(doc, `"version":"+"`) {
		n.Mesh.T.Errorf("%s: want the default options: %t, got %s", label, want, doc)
	}
}

// TestDefaults serves a module without any settings in each way.
func TestDefaults(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"deploy", "repo", "worker", "installed"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			m := e2e.NewMesh(t)
			m.DelaySchema = true
			dir := m.WriteProject("shop", map[string]string{"shop.py": defaultsShop})
			args := map[string][]string{"repo": {"--path", dir, "--repo", "shop"}}[mode]
			if mode == "installed" {
				args = []string{"--python", installShop(m), "--repo", "shop"}
			}
			n := m.Add(append(args, "--repo", "flows")...)
			m.Ready()
			switch mode {
			case "deploy":
				n.ExpectCLI("shop 1", "deploy", dir)
			case "worker":
				m.LaunchWorker(n.Host(), "worker.log", "--path", dir, "shop")
			}
			n.AwaitMention(`"price"`, "manifests", "inspect", "-o", "json")

			n.ExpectResult(e2e.SubmitNoWait(n, "shop/order"), defaultOrder)
			expectDefaultOptions(n, "the command", e2e.SubmitNoWait(n, "shop/price", "a"), true)
			expectDefaultOptions(n, "--retries", e2e.SubmitNoWait(n, "--retries", "2", "shop/price", "b"), true)
			for line := range strings.Lines(runPythonClient(n, dir, defaultsClient)) {
				label, run, _ := strings.Cut(strings.TrimSpace(line), " ")
				expectDefaultOptions(n, label, run, label != "explicit")
				m.AwaitValue(n, run)
			}
		})
	}
}

// installShop returns an interpreter that has the module shop among its packages.
func installShop(m *e2e.Mesh) (python string) {
	venv := filepath.Join(m.Dir, "venv")
	m.Must(exec.Command("python3", "-m", "venv", "--without-pip", venv).Run())
	found, _ := filepath.Glob(venv + "/lib/python3*/site-packages")
	if len(found) != 1 {
		m.T.Fatalf("the environment has its packages in %v", found)
	}
	m.WriteProject(strings.TrimPrefix(found[0], m.Dir), map[string]string{"shop.py": defaultsShop})
	return venv + "/bin/python3"
}

func TestDefaultsOfSentCode(t *testing.T) {
	if e2e.LibrariesPython() == "" {
		t.Skip("needs COFLUX_TEST_PYTHON with cloudpickle")
	}
	t.Parallel()
	m, n := newDefaultsMesh(t)
	dir := m.WriteProject("shop", map[string]string{"shop.py": defaultsShop})
	n.ExpectCLI("shop 1", "deploy", dir)

	const call = "with coflux.connect():\n    print(*order())\n"
	for _, program := range []string{"import coflux\nfrom shop import order\n" + call, defaultsShop + call} {
		if out := runPythonClient(n, dir, program); !strings.Contains(out, "strict 2\n") {
			t.Errorf("%s\nprinted: %s", program, out)
		}
	}
	runPythonClient(n, dir, defaultsStub+"with coflux.connect():\n    stub(1)\n")
	found := false
	for id, run := range m.Runs(n) {
		if run.Target == "price" {
			found = true
			expectDefaultOptions(n, "a stub", id, true)
		}
	}
	if !found {
		t.Error("the stub has started no run")
	}
}

func TestDefaultsOfScripts(t *testing.T) {
	t.Parallel()
	m, n := newDefaultsMesh(t)
	script := filepath.Join(m.WriteProject("scripts", map[string]string{"shop.py": defaultsShop}), "shop.py")
	n.ExpectResult(n.ExpectCLI(`^R\w+`, "run", script, "order"), defaultOrder)
}

func TestEditionIsRefused(t *testing.T) {
	t.Parallel()
	m, n := newDefaultsMesh(t)
	project := m.WriteProject("shop", map[string]string{"shop.py": defaultsShop, "pyproject.toml": editionLine})
	n.ExpectFailure("setting edition .* remove the line", "deploy", project)

	const inline = "# /// script\n# [tool.coflux]\n# edition = \"2027\"\n# ///\n"
	scripts := m.WriteProject("scripts", map[string]string{"inline.py": inline + defaultsShop})
	n.ExpectFailure("unknown setting edition", "run", filepath.Join(scripts, "inline.py"), "order")
}
