//go:build e2e

package replay

import (
	_ "embed"
	"regexp"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

//go:embed testdata/loops/loops.py
var loopsModule string

// misusedCheckpoints extends loops.py with workflows that only the old defaults allow.
const misusedCheckpoints = `

@task
def numbers():
    yield from range(3)


def crash_once(name):
    if not os.path.exists(marker := __file__ + name):
        open(marker, "w").close()
        flush()
        os.kill(os.getpid(), 9)


@workflow(durable=True)
def counts_twice():
    for item in "ab":
        effect("counts_twice", item)
        total.set(total.get() + 10)
    crash_once("counts_twice")
    return total.get()


@workflow(strict=True)
def loses_variable():
    results = []
    for i in range(position.get(), 2):
        results.append(effect("loses_variable", i))
        position.set(i + 1)
    crash_once("loses_variable")
    return results


@workflow(durable=True)
def only_sets():
    position.set(1)


@task
def adds_stream():
    with suspense():
        for number in numbers():
            total.set(total.get() + number)
    return total.get()


@workflow(durable=True)
def loops_in_suspense():
    with suspense():
        for _ in numbers():
            pass


@workflow(durable=True)
def loops_in_task():
    return adds_stream() + sum(numbers())
`

func startLoopsNode(t *testing.T, env ...string) *e2e.Node {
	m := e2e.NewMesh(t)
	m.Env = append(m.Env, env...)
	m.Write("loops.py", loopsModule+misusedCheckpoints)
	n := m.Add("--repo", "loops")
	m.Ready()
	return n
}

// runLoops submits each case of loops.py with the given arguments.
func runLoops(t *testing.T, n *e2e.Node, args ...string) {
	cases := regexp.MustCompile(`@case.*\n(?:async )?def (\w+)`).FindAllStringSubmatch(loopsModule, -1)
	if len(cases) == 0 {
		t.Fatal("loops.py has no cases")
	}
	for _, c := range cases {
		if o := n.CLI(append([]string{"submit", "loops/" + c[1]}, args...)...); o.Status != 0 || o.Stderr != "" {
			t.Errorf("%s: %s", c[1], o)
		}
	}
}

// TestCheckpointedLoops runs kinds of loops that the generator of TestLedger does not produce.
func TestCheckpointedLoops(t *testing.T) {
	t.Parallel()
	runLoops(t, startLoopsNode(t))
}

func TestDurableWorkflowRefusesCheckpoints(t *testing.T) {
	t.Parallel()
	n := startLoopsNode(t)
	for _, name := range []string{"loses_variable", "only_sets"} {
		n.AwaitFailure(e2e.SubmitNoWait(n, "loops/"+name), "cannot use a Checkpoint.*plain variables.*continue_as_new")
	}
	n.AwaitFailure(e2e.SubmitNoWait(n, "loops/loops_in_suspense"), `cannot loop over a stream.*loop without suspense`)
	n.ExpectResult(e2e.SubmitNoWait(n, "loops/loops_in_task"), "6")
}

// Stored runs and versions may have checkpointed loops in their durable workflows.
func TestCheckpointedLoopsWithOldDefaults(t *testing.T) {
	t.Parallel()
	n := startLoopsNode(t, "COFLUX_OLD_DEFAULTS=all")
	runLoops(t, n, "true")
	n.ExpectResult(e2e.SubmitNoWait(n, "loops/loops_in_suspense"), "null")
	n.AwaitMention("are counted twice", "runs", "inspect", e2e.SubmitNoWait(n, "loops/counts_twice"))
	n.AwaitMention("'results' is missing", "runs", "inspect", e2e.SubmitNoWait(n, "loops/loses_variable"))
}
