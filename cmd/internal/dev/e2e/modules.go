package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// AssetsModule is a module that creates assets and passes them between tasks.
const AssetsModule = `
from pathlib import Path

import coflux as cf


@cf.task()
def make(n, name):
    for i in range(n):
        path = Path(f"out/d{i % 7}/f{i}.txt")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{name} {i}\n")
    return cf.asset(at="out", name=name)


@cf.task()
def repackage(asset):
    restored = asset["d0/f0.txt"].restore(at="restored")
    return cf.asset({"all": asset, "one.txt": restored, "two.txt": asset["d1/f1.txt"]}, name="again")


@cf.task()
def read(asset):
    cf.log_info("reading {asset}", asset=asset)
    files = asset.restore(at="output")
    return {path: file.read_text() for path, file in files.items()}


@cf.workflow()
def pass_assets(n, name):
    first = make(n, name)
    second = repackage(first)
    return {"first": first, "second": second, "contents": read(second)}


@cf.workflow()
def single(text):
    Path("a b.json").write_text(text)
    return cf.asset("a b.json")


@cf.workflow()
def load_by_id(asset_id):
    return cf.Asset(asset_id, cf.AssetMetadata(None, 0, 0)).entries


@cf.workflow()
def persist_raw_key(key):
    from coflux._execution import _context
    return _context.link().request("persist_asset", {"paths": [], "entries": {"x": [key, 1, {}]}})
`

// CreatedAssets returns the assets that a run's executions created, by name.
func CreatedAssets(run *client.Run) map[string]string {
	assets := map[string]string{}
	for _, s := range run.Steps {
		for _, x := range s.Executions {
			for id, a := range x.Assets {
				if a.Name != nil {
					assets[*a.Name] = id
				}
			}
		}
	}
	return assets
}

// CheckAssetDownload downloads an asset created by make into a directory, twice.
func (m *Mesh) CheckAssetDownload(n *Node, id, name string, files int) {
	t := m.T
	t.Helper()
	dir := filepath.Join(t.TempDir(), "new", "dir")
	n.ExpectCLI(fmt.Sprintf(`(?s)^Downloading %d files \(\d+ bytes\)\.\.\.\n  d0/f0.txt \(8 bytes\)\n.*\nDownload complete\.`, files), "assets", "download", id, "--to", dir)
	for i := range files {
		text, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("d%d/f%d.txt", i%7, i)))
		if err != nil || string(text) != fmt.Sprintf("%s %d\n", name, i) {
			t.Errorf("file %d: %q %v", i, text, err)
		}
	}
	if o := n.CLI("assets", "download", id, "--to", dir, "--match", "d0/*"); o.Status == 0 || !strings.Contains(o.Stderr, "file already exists at path: d0/f0.txt (use --force to overwrite)") {
		t.Error(o)
	}
	if err := os.WriteFile(filepath.Join(dir, "d0/f0.txt"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := n.CLI("assets", "download", id, "--to", dir, "--match", "d0/*", "--force", "-o", "json")
	var reply struct{ Files []string }
	if err := json.Unmarshal([]byte(o.Stdout), &reply); err != nil || o.Status != 0 || len(reply.Files) != (files+6)/7 {
		t.Errorf("%v\n%s", err, o)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "d0/f0.txt")); err != nil || string(text) != name+" 0\n" {
		t.Errorf("%q %v", text, err)
	}
	n.ExpectCLI(`^Nothing to download`, "assets", "download", id, "--match", "nothing*")
}

// StartEventMesh starts nodes that serve the orders module.
func StartEventMesh(t *testing.T, nodes int, args ...string) *Mesh {
	t.Helper()
	source, err := os.ReadFile(Testdata("events/orders.py"))
	if err != nil {
		t.Fatal(err)
	}
	m := NewMesh(t)
	m.Write("orders.py", string(source))
	for range nodes {
		m.Add(append([]string{"--repo", "orders"}, args...)...)
	}
	m.Ready()
	return m
}

// SubmitOrder submits a workflow of the orders module, and returns its run ID.
func (n *Node) SubmitOrder(target string, args ...string) string {
	n.Mesh.T.Helper()
	return Document[struct{ RunID string }](n, append([]string{"submit", "orders/" + target, "--no-wait"}, args...)...).RunID
}

// QuestionsModule is a module that prompts users.
const QuestionsModule = `
import datetime
import coflux as cf
import flows
from coflux import Input, Prompt, task, workflow

ORDER = {"type": "object", "properties": {"a": {"type": "integer"}}, "required": ["a"]}


@task()
def await_answer(token, answer: Input[datetime.date]):
    flows.effect("start", token)
    got = answer.result()
    flows.effect("end", token)
    return str(got)


@workflow()
def prompts_for_date(token):
    flows.effect("start", token)
    prompt = Prompt("Ship **{item}** when?", datetime.date, title="When?", requires={"team": "eu"})
    answer = prompt.submit(item=[token])
    child = await_answer.submit(token + ".1", answer)
    got = [str(answer.result()), child.result()]
    flows.effect("end", token)
    return got


@workflow()
def order(who):
    return Prompt("An order of {who}", schema=ORDER).with_initial({"a": 1})(who=who)


@workflow()
def declined():
    try:
        return Prompt("Go on?", bool)()
    except cf.InputDismissed as exc:
        return str(exc)


@workflow()
def calls():
    print("calling")
    return nested_prompt()


@workflow()
def nested_prompt():
    print("asking")
    return Prompt("Go on?", bool)()


@workflow()
def dismissed():
    return Prompt("Go on?", bool)()


@workflow()
def suspending(token):
    flows.effect("start", token)
    with cf.suspense(0):
        try:
            return Prompt("Later?", schema={})()
        except cf.InputDismissed:
            return "dismissed"


@workflow()
def cancels_prompt():
    question = Prompt("Go on?").submit()
    before = question.poll(default="open")
    question.cancel()
    try:
        return question.result()
    except cf.ExecutionCancelled as exc:
        return [before, str(exc)]


@workflow()
def races():
    question, quick, slow = Prompt("Faster?").submit(), await_answer.submit("quick", FakeInput()), await_answer.submit("slow", Prompt("Never").submit())
    winner, rest = cf.select([question, slow, quick], cancel_remaining=True)
    try:
        slow.result()
    except cf.ExecutionCancelled:
        return [winner.result(), rest == [question, slow], question.poll(default="open")]


class FakeInput:
    def result(self):
        return "given"


@workflow()
def invalid_prompts():
    errors = []
    for make in (
        lambda: Prompt("t", schema={"type": "strin"}),
        lambda: Prompt("t", schema={"$ref": "http://127.0.0.1:1/"}),
        lambda: Prompt("t").with_initial(1),
        lambda: Prompt("t", int).with_initial("x"),
        lambda: Prompt("other", reuse_answer=True).with_key("k"),
    ):
        Prompt("t", reuse_answer=True).with_key("k").submit()
        try:
            make().submit()
        except RuntimeError as exc:
            errors.append(str(exc).split(": ")[:3])
    for missing in (Input("Rnone/i1"), Input("x")):
        try:
            missing.poll()
        except RuntimeError as exc:
            errors.append(str(exc).split(": ")[:2])
    return errors
`

// SubmitLayouts submits a workflow of layouts.py, and returns the ID of its run.
func (n *Node) SubmitLayouts(target string, args ...string) string {
	n.Mesh.T.Helper()
	return Document[struct{ RunID string }](n, append([]string{"submit", "layouts/" + target, "--no-wait"}, args...)...).RunID
}

// RunLayouts is like SubmitLayouts, but waits until the run has succeeded.
func (n *Node) RunLayouts(target string, args ...string) string {
	n.Mesh.T.Helper()
	run := n.SubmitLayouts(target, args...)
	n.Mesh.AwaitValue(n, run)
	return run
}

// ExpectParts checks whether a value of a run has parts.
func (n *Node) ExpectParts(run string, want bool) {
	n.Mesh.T.Helper()
	if doc := n.Mesh.RunDocumentJSON(n, run); strings.Contains(doc, `"parts"`) != want {
		n.Mesh.T.Errorf("want parts: %v, got %s", want, doc)
	}
}

// StartStateMesh starts nodes that serve testdata/state.py as the module counters.
func StartStateMesh(t *testing.T, nodes int, args ...string) *Mesh {
	t.Helper()
	m := NewStateMesh(t)
	for range nodes {
		m.Add(append([]string{"--repo", "counters"}, args...)...)
	}
	m.Ready()
	return m
}

// NewStateMesh is like StartStateMesh, but starts no nodes.
func NewStateMesh(t *testing.T) *Mesh {
	t.Helper()
	source, err := os.ReadFile(Testdata("state.py"))
	if err != nil {
		t.Fatal(err)
	}
	m := NewMesh(t)
	m.Write("counters.py", string(source))
	return m
}

// StartCounter submits a workflow of the counters module, and returns its run ID.
func (n *Node) StartCounter(target string, args ...string) string {
	n.Mesh.T.Helper()
	out := n.ExpectCLI(`run: R\w+`, append([]string{"submit", "--no-wait", "counters/" + target}, args...)...)
	return regexp.MustCompile(`R\w+`).FindString(out)
}

// CallOptionsModule makes calls with per-call options.
const CallOptionsModule = `
import flows
from coflux import workflow

@workflow()
def mixed(token):
    tagged = flows.leaf.with_requires({"gpu": [], "disk": ["ssd", "nvme"]})
    inherited, overridden = flows.leaf.submit(token + ".1", ""), tagged.submit(token + ".2", "")
    return [inherited.result(), overridden.result()]

@workflow()
def shared(token):
    leaf, first = flows.leaf, token + ".1"
    calls = [leaf.submit(first, ""), leaf.submit(first, ""), leaf.with_memo(["token"]).submit(first, ""),
             leaf.with_memo(False).submit(first, ""), leaf.submit(token + ".2", "")]
    return [handle.result() for handle in calls]
`
