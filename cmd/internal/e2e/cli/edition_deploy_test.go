//go:build e2e

package cli

import (
	"cmp"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

const editionSettings = "[tool.coflux]\nedition = \"2027\"\n"

const editionShop = `
import coflux

@coflux.workflow(retries=3, cache=True)
def price(item):
    return item

@coflux.workflow(durable=True)
def order():
    return "strict" if order.strict else "lenient"
`

const editionStub = `
import coflux, shop

@coflux.stub("shop", name="price", type="workflow", retries=3, cache=True)
def stub(item): ...
`

// editionClient prints the IDs of runs, each after a label.
const editionClient = editionStub + `
client = coflux.Client()
for label, workflow in {
    "imported": shop.price,
    "stub": stub,
    "overridden": shop.price.with_retries(2).with_cache(60),
    "object": shop.price.with_retries(coflux.Retries(2)),
    "explicit": shop.price.with_retries(coflux.Retries(2, backoff=(0, 0))).with_cache(coflux.Cache(code=False)),
}.items():
    print(label, client.submit(workflow, label).id)
print("many", client.submit_many(stub, ["a", "b"])[1].id)
print("uncached", client.submit(shop.order.with_retries(2).with_cache(True)).id)
`

// newEditionMesh returns a mesh of one node that has not used any newer format yet.
func newEditionMesh(t *testing.T) (*e2e.Mesh, *e2e.Node) {
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	m.Write("hello.py", "import coflux\n\n@coflux.workflow\ndef greet():\n    pass\n")
	n := m.Add("--repo", "hello")
	m.Ready()
	return m, n
}

func runEditionClient(t *testing.T, n *e2e.Node, dir, program string) (string, error) {
	python := exec.CommandContext(t.Context(), cmp.Or(e2e.LibrariesPython(), "python3"), "-B", "-c", program)
	python.Dir, python.Env = dir, append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	out, err := python.CombinedOutput()
	return string(out), err
}

// expectEditionOptions checks whether the workflow of a run has the edition's backoff, and a hash of
// its code in the version of its cache.
func expectEditionOptions(t *testing.T, m *e2e.Mesh, n *e2e.Node, label, run string, want bool) {
	t.Helper()
	doc := e2e.Compact(m.RunDocumentJSON(n, run))
	hasBackoff := strings.Contains(doc, `"backoffMax":600000,"backoffMin":5000,"exponential":true`)
	if hasBackoff != want || strings.Contains(doc, `"version":"+`) != want || strings.Contains(doc, `"version":"+"`) {
		t.Errorf("%s: want the edition's options: %t, got %s", label, want, doc)
	}
}

func TestDeployChangesEdition(t *testing.T) {
	t.Parallel()
	m, n := newEditionMesh(t)
	project := func(settings string) string {
		return m.WriteProject("shop", map[string]string{"shop.py": editionShop, "pyproject.toml": settings})
	}
	expectNotes := func(out e2e.Output, notes ...string) {
		t.Helper()
		for _, note := range notes {
			if out.Status != 0 || !strings.Contains(out.Stderr, note) {
				t.Errorf("%q is missing: %s", note, out)
			}
		}
	}
	withoutSettings := m.WriteProject("client", map[string]string{"shop.py": editionShop})
	checkClients := func(want bool) {
		t.Helper()
		out, err := runEditionClient(t, n, withoutSettings, editionClient)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for line := range strings.Lines(out) {
			label, run, _ := strings.Cut(strings.TrimSpace(line), " ")
			expectEditionOptions(t, m, n, label, run, want && label != "explicit")
			m.AwaitValue(n, run)
		}
	}

	n.ExpectFailure(`unknown edition "2031"`, "deploy", project("[tool.coflux]\nedition = \"2031\"\n"))
	n.ExpectCLI("shop 1", "deploy", project("[tool.coflux]\n"))
	checkClients(false)
	expectEditionOptions(t, m, n, "--retries", e2e.SubmitNoWait(n, "--retries", "2", "shop/price", "old"), false)
	lenient, queued := e2e.SubmitNoWait(n, "shop/order"), e2e.SubmitNoWait(n, "--requires", "absent", "shop/order")
	n.ExpectResult(lenient, `"lenient"`)

	expectNotes(n.CLI("deploy", project(editionSettings), "--yes"), "edition 2027 now applies", "strict=True to shop/order", "shop/price. These caches start empty", "once= keys stay valid")
	n.ExpectCLI(`"edition": ?"2027"`, "manifests", "inspect", "-o", "json")
	checkClients(true)
	expectEditionOptions(t, m, n, "--retries", e2e.SubmitNoWait(n, "--retries", "2", "shop/price", "new"), true)
	n.AwaitOutput(`"name": "shop",\s*"version": 2`, "runs", "inspect", queued, "--no-wait", "-o", "json")
	n.ExpectCLI("", "runs", "rerun", lenient)
	n.ExpectResult(lenient, `"strict"`)

	expectNotes(n.CLI("rollback", "shop"), "edition 2027 no longer applies")
	n.ExpectCLI("", "runs", "rerun", lenient)
	n.ExpectResult(lenient, `"lenient"`)
	checkClients(false)
}

func TestEditionOfSentCode(t *testing.T) {
	if e2e.LibrariesPython() == "" {
		t.Skip("needs COFLUX_TEST_PYTHON with cloudpickle")
	}
	t.Parallel()
	m, n := newEditionMesh(t)
	project := m.WriteProject("shop", map[string]string{"shop.py": editionShop, "pyproject.toml": editionSettings})
	withoutSettings := m.WriteProject("client", map[string]string{"shop.py": editionShop})
	n.ExpectCLI("shop 1", "deploy", project, "--yes")

	const imported = "import coflux, shop\nwith coflux.connect():\n    print(shop.order())\n"
	if out, err := runEditionClient(t, n, withoutSettings, imported); err == nil || !strings.Contains(out, "its own copy without it") {
		t.Errorf("sent code without the edition: %v: %s", err, out)
	}
	if out, err := runEditionClient(t, n, project, imported); err != nil || !strings.Contains(out, "strict") {
		t.Errorf("sent code with the edition: %v: %s", err, out)
	}
	if out, err := runEditionClient(t, n, withoutSettings, editionStub+"with coflux.connect():\n    stub(1)\n"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	found := false
	for id, run := range m.Runs(n) {
		if run.Target == "price" {
			found = true
			expectEditionOptions(t, m, n, "a stub", id, true)
		}
	}
	if !found {
		t.Error("the stub has started no run")
	}
}

func TestScriptEdition(t *testing.T) {
	t.Parallel()
	m, n := newEditionMesh(t)
	const inline = "# /// script\n# [tool.coflux]\n# edition = \"2027\"\n# ///\n"
	for name, c := range map[string]struct{ metadata, settings, want string }{
		"plain":     {"", "", "lenient"},
		"inline":    {inline, "", "strict"},
		"inherited": {"", editionSettings, "strict"},
	} {
		dir := m.WriteProject(name, map[string]string{name + ".py": c.metadata + editionShop, "pyproject.toml": c.settings})
		n.ExpectResult(n.ExpectCLI(`^R\w+`, "run", filepath.Join(dir, name+".py"), "order"), `"`+c.want+`"`)
	}
	unknown := m.WriteProject("unknown", map[string]string{"later.py": strings.Replace(inline, "2027", "2031", 1) + editionShop})
	n.ExpectFailure(`unknown edition "2031"`, "run", filepath.Join(unknown, "later.py"), "order")

	m.Write("pyproject.toml", "[tool.coflux]\nedition = \"2031\"\n")
	n.GracefulStop()
	n.Start()
	n.AwaitLog(`(unknown edition \W*2031)`)
}
