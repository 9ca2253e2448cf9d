package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

const onboarding = shopTasks + `

@task
def slow(log):
    note(log, "slow")
    while not os.path.exists(log + ".go"):
        time.sleep(0.05)


@workflow(durable=True, strict=True)
def sleeping(log):
    charge(log, 1)
    coflux.wait_for_event("go " + os.path.basename(log), timeout=None)
    charge(log, <2|3>)


@workflow(durable=True, strict=True)
def calling(log):
    slow(log)
    charge(log, <2|3>)


@workflow(durable=True, strict=True)
def changed(log):
    charge(log, <1|5>)
    coflux.wait_for_event("go " + os.path.basename(log), timeout=None)
    charge(log, <2|3>)


@workflow(durable=True)
def broken(log):
    charge(log, 1)
    <|1 / 0>
    coflux.wait_for_event("never", timeout=None)


@workflow
def plain():
    coflux.sleep("1h")
`

// Unfinished runs are checked through any node, and only those that match are moved.
func TestCheckAndMoveRuns(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	m.write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	first, n, _ := m.add("--path", t.TempDir()), m.add("--path", t.TempDir()), m.add("--path", t.TempDir())
	m.ready()
	m.write("shop.py", editPattern.ReplaceAllString(onboarding, "${1}"))
	n.expectCLI("", "deploy", m.code)
	runs, logs := map[string]string{}, map[string]string{}
	for _, name := range []string{"sleeping", "calling", "changed", "broken"} {
		logs[name] = filepath.Join(m.dir, name)
		runs[name] = submitNoWait(n, "shop/"+name, logs[name])
	}
	plain := submitNoWait(n, "shop/plain")
	for _, key := range []string{"go sleeping", "go changed", "never"} {
		n.awaitEventWaits(key, 1)
	}
	await(t, waitTimeout, func() string {
		if effectsIn(logs["calling"]) == "" {
			return "the call has not started"
		}
		return ""
	})
	first.expectCLI("4 of 4 runs", "runs", "check", "--since", "1h")

	m.write("shop.py", editPattern.ReplaceAllString(onboarding, "${2}"))
	n.expectCLI("shop 2", "deploy", m.code)
	n.expectCLI("2 of 2 runs", "runs", "check", runs["sleeping"], runs["calling"])
	for run, want := range map[string]string{runs["changed"]: `(?s)repeats.*it was 1, and is now 5.*would stop.*step R\w+:2`,
		runs["broken"]: "(?s)fails.*ZeroDivisionError", plain: "(?s)unknown.*not durable"} {
		n.expectFailure(want, "runs", "check", run)
	}
	n.expectFailure(`(?s)2 runs moved.*2 runs could not be moved|2 runs could not be moved.*2 runs moved`, "runs", "move", "--since", "1h", "--yes")
	n.expectCLI("1 run moved", "runs", "move", runs["calling"])

	n.expectCLI("", "events", "send", "go sleeping", "true")
	n.expectCLI("", "events", "send", "go changed", "true")
	m.must(os.WriteFile(logs["calling"]+".go", nil, 0o600))
	for name, want := range map[string]string{"sleeping": "charge 1, charge 3", "calling": "slow, charge 3", "changed": "charge 1, charge 2"} {
		result, err := m.result(n, runs[name], waitTimeout)
		if got := effectsIn(logs[name]); err != nil || !result.OK() || got != want {
			t.Errorf("%s: the effects are %q, want %q (%s, %v)", name, got, want, result.Raw, err)
		}
	}
	n.expectFailure("has finished", "runs", "move", runs["sleeping"])
}
