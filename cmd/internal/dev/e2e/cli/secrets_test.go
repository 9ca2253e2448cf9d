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

// secretLeakModule writes its secret to every output that users can read, and passes it to another
// task. It also writes a marker that must be found, so that the test fails if it searches the wrong
// places.
const secretLeakModule = `
import base64, glob, json, logging, os, subprocess
from coflux import task, workflow
from flows import effect, wait_for_gate

logging.basicConfig(level=logging.INFO)

@task(secrets=("DB_URL",))
def fetch(gate):
    url = os.environ["DB_URL"]
    effect("start", "fetch")
    wait_for_gate(gate)
    print(url, json.dumps([url]), base64.b64encode(b"x" + url.encode()).decode(), "marker-in-logs")
    logging.warning("connected to %s", url)
    subprocess.run(["sh", "-c", "echo $DB_URL; echo $DB_URL >&2"], check=True)
    return {"url": url, "many": [url] * 1000}

@task(secrets="DB_URL")
def fails():
    raise ValueError("cannot reach " + os.environ["DB_URL"])

def read(name):
    try:
        return open(name, "rb").read()
    except OSError:
        return b""  # the process has exited

@task()
def measure(source):
    print("measuring", source["url"])
    lines = [read(name) for name in glob.glob("/proc/[0-9]*/cmdline")]
    return [len(source["url"]), len(source["many"]), "DB_URL" in os.environ, any(source["url"].encode() in line for line in lines)]

@workflow(durable=True)
def leak(gate):
    source = fetch(gate)
    try:
        fails()
    except ValueError as exc:
        message = str(exc)
    return [measure(source), message, source["url"], "marker-in-state"]
`

// TestSecretsDoNotLeak runs tasks with a secret, kills their node while they run, and searches all
// stored data and responses for the secret.
func TestSecretsDoNotLeak(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("leaky.py", secretLeakModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "leaky")
	}
	m.Ready()
	const canary = "postgres://joe:canary-7391@db/x"
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(canary+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := m.Nodes[0]
	n.ExpectCLI(`^Set secret DB_URL in workspace 'default'`, "secrets", "set", "DB_URL", "--file", file)
	out := n.ExpectCLI("run: R", "submit", "leaky/leak", "held", "--no-wait")
	run := strings.TrimSuffix(strings.TrimPrefix(out, "Workflow submitted (run: "), ").")
	m.NodeOfEffect(m.AwaitStart("fetch")).HardKill()
	m.OpenGate("held")
	n = m.Running()[0]
	result, err := m.Result(n, run, e2e.WaitTimeout)
	if err != nil || result.Value == nil || e2e.Compact(string(result.Value.Data)) != `[[31,1000,false,false],"cannot reach ***","***","marker-in-state"]` {
		t.Fatalf("%s, %v", result.Raw, err)
	}

	if out := n.CLI("runs", "result", run); !strings.Contains(out.Stderr, "--unmask "+run) || strings.Contains(out.Stdout, "warning") {
		t.Errorf("want a warning on stderr: %+v", out)
	}
	n.ExpectCLI(canary, "runs", "result", "--unmask", run)
	n.ExpectCLI(canary, "runs", "result", "--unmask", run+":2", "-o", "json")
	n.ExpectCLI("unmask_result", "audit")

	var responses strings.Builder
	for _, args := range [][]string{{"runs", "inspect", run}, {"logs", run, "--recursive"}, {"runs", "result", run}, {"secrets", "list"}} {
		responses.WriteString(n.ExpectCLI("", append(args, "-o", "json")...))
	}
	restoredDir := filepath.Join(m.Dir, "restored")
	n.ExpectCLI("Secrets: 1, encrypted", "backup", "save", filepath.Join(m.Dir, "one.backup"))
	n.ExpectCLI("", "backup", "restore", filepath.Join(m.Dir, "one.backup"), "--data-dir", restoredDir)
	for _, n := range m.Running() {
		n.GracefulStop() // flushes its memory to disk
	}
	sources := m.Files()
	sources["a response"] = responses.String()
	found := map[string]int{}
	for source, text := range sources {
		for _, marker := range []string{"marker-in-logs", "marker-in-state"} {
			if strings.Contains(text, marker) && !strings.HasPrefix(source, m.Code) {
				found[marker]++
			}
		}
		for _, encoding := range []string{"canary-7391", "Y2FuYXJ5LTczOT", "NhbmFyeS03Mzkx", "jYW5hcnktNzM5M"} {
			if strings.Contains(text, encoding) {
				t.Errorf("%s contains the secret", source)
			}
		}
	}
	if found["marker-in-logs"] < 3 || found["marker-in-state"] < 3 {
		t.Errorf("the search found too few markers: %v", found)
	}
}

const maskedResultsModule = `
import collections, os, types, warnings
import coflux

def values(secret):
    shared = types.SimpleNamespace(data=bytes(100_000))
    return [
        {secret: 7},
        [secret] * 10_000,
        collections.OrderedDict(key=secret),
        {"key": secret, "data": bytes(100_000)},
        {"key": secret, "first": shared, "second": shared},
    ]

@coflux.workflow(secrets="KEY")
def value(index):
    return values(os.environ["KEY"])[index]

def check():
    for index, expected in enumerate(values("customer_id")):
        run = coflux.Client().submit(value, index)
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", RuntimeWarning)
            real = run.result(unmask=True)
            assert real == expected and type(real) is type(expected) and not caught, index
            assert run.result() != expected, index
        assert [w.filename for w in caught] == [__file__], (index, caught)
    assert real["first"] is real["second"]
`

func TestPythonClientUnmasksResults(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("masked.py", maskedResultsModule)
	m.Write("key.txt", "customer_id")
	n := m.Add("--repo", "masked")
	m.Ready()
	n.ExpectCLI("", "secrets", "set", "KEY", "--file", filepath.Join(m.Code, "key.txt"))
	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", "import masked; masked.check()")
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	python.Dir = m.Code
	if out, err := python.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
