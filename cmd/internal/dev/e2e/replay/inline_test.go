//go:build e2e

package replay

import (
	_ "embed"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

//go:embed testdata/inline.py
var inlineModule string

// inlineMesh serves testdata/inline.py. It starts at the previous schema number, like a new mesh.
type inlineMesh struct {
	*e2e.Mesh
	n *e2e.Node
}

func startInlineMesh(t *testing.T, nodes int) inlineMesh {
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	m.Write("inline.py", inlineModule)
	for range nodes {
		m.Add("--repo", "inline")
	}
	m.Ready()
	m.Must(m.Nodes[0].Client.SetSecret(t.Context(), m.Workspace, "TOKEN", "open sesame"))
	return inlineMesh{m, m.Nodes[0]}
}

// run submits a workflow with its name as its log, and checks its outcome.
func (m inlineMesh) run(target, want string) (run string) {
	m.T.Helper()
	run = e2e.SubmitNoWait(m.n, "inline/"+target, target)
	m.n.ExpectOutcome(run, want)
	return run
}

// expectLog checks all lines of a log, which the pattern separates with commas. It returns the submatches.
func (m inlineMesh) expectLog(log, pattern string) []string {
	m.T.Helper()
	got := strings.ReplaceAll(strings.TrimSpace(m.Read(log)), "\n", ", ")
	match := regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(got)
	if match == nil {
		m.T.Fatalf("%s: got %q, want %q", log, got, pattern)
	}
	return match[1:]
}

func (m inlineMesh) awaitLog(log, want string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if !strings.Contains(m.Read(log), want) {
			return log + " lacks " + want
		}
		return ""
	})
}

func TestInlineSteps(t *testing.T) {
	t.Parallel()
	mesh := startInlineMesh(t, 1)
	for name, test := range map[string]func(m inlineMesh){
		"placement": func(m inlineMesh) {
			run := m.run("durable", `true,false,false`)
			m.run("plain", `false,false,false`)
			m.n.AwaitOutput(`in direct`, "logs", run+":2")
			if out := m.n.CLI("logs", run+":2").Stdout; strings.Contains(out, "before") || strings.Contains(out, "after") {
				m.T.Errorf("the step has lines of its caller:\n%s", out)
			}
			m.n.ExpectOutput(0, `pid.*inline`, "runs", "inspect", run)
		},
		"copies": func(m inlineMesh) {
			run := m.run("copies", `^0$`)
			m.n.AwaitOutput(`token`, "logs", run)
			if out := m.n.CLI("logs", run).Stdout + m.n.CLI("runs", "inspect", run).Stdout; strings.Contains(out, "sesame") {
				m.T.Errorf("a secret is shown:\n%s", out)
			}
		},
		"retries": func(m inlineMesh) {
			run := m.run("retries", `true`)
			keys := m.expectLog("retries", `declined, declined, try (\w+) 1, try (\w+) 2, try (\w+) 3, try (\w+) 4`)
			if strings.Count(m.Read("retries"), keys[0]) != 4 {
				m.T.Errorf("the keys differ: %v", keys)
			}
			m.n.AwaitOutput(`try 4`, "logs", run+":3")
		},
		"long backoff": func(m inlineMesh) {
			m.run("backs_off", `true`)
			m.expectLog("backs_off", `attempt, try, attempt, try(, attempt)?`)
		},
		"crashes": func(m inlineMesh) {
			m.run("crashes", `done`)
			got := m.expectLog("crashes", `first, charge (.*), charge (.*), stamp (.*), stamp (.*)`)
			if got[0] != got[1] || got[2] != got[3] {
				m.T.Errorf("a step was repeated with another key or time: %q", got)
			}
		},
		"misuses": func(m inlineMesh) {
			m.n.ExpectOutcome(e2e.SubmitNoWait(m.n, "inline/misuses"), `null`)
		},
		"asyncio": func(m inlineMesh) {
			m.run("concurrent", `4`)
			got := m.expectLog("concurrent", `(?:\w+, ){4}late, handled, attempt (\S+) \{True\}, attempt (\S+) \{False\}`)
			if got[0] != got[1] {
				m.T.Errorf("the replay has another order: %q", got)
			}
		},
		"threads": func(m inlineMesh) {
			m.run("threads", `1`)
			m.expectLog("threads", `(thread\d, ){8}coroutine, attempt True, attempt False`)
		},
		"clean-up": func(m inlineMesh) {
			for _, readsKey := range []string{"true", "false"} {
				log := "cleans_up_" + readsKey
				m.Write(log, "")
				run := e2e.SubmitNoWait(m.n, "inline/cleans_up", log, readsKey)
				m.awaitLog(log, "held")
				m.n.ExpectCLI("", "runs", "cancel", run)
				m.n.ExpectOutcome(run, `cancelled`)
				m.expectLog(log, `held \w+, undone`)
			}
		},
		"clean-up after other steps": func(m inlineMesh) {
			for _, target := range []string{"charges_in_thread", "charges_in_task"} {
				m.Write(target, "")
				run := e2e.SubmitNoWait(m.n, "inline/"+target, target)
				m.awaitLog(target, "held")
				m.n.ExpectCLI("", "runs", "cancel", run)
				m.Write(target+".open", "")
				m.n.ExpectOutcome(run, `cancelled`)
				m.expectLog(target, `held, charged, refunded`)
			}
		},
		"killed clean-up": func(m inlineMesh) {
			m.run("killed_in_cleanup", `timeout`)
			m.expectLog("killed_in_cleanup", `attempt, refund`)
		},
		"shield": func(m inlineMesh) {
			m.Write("shielded", "")
			run := e2e.SubmitNoWait(m.n, "inline/shielded", "shielded")
			m.awaitLog("shielded", "refund")
			if out := m.n.CLI("runs", "inspect", run).Stdout; !strings.Contains(out, "hangs_once") {
				m.T.Errorf("a clean-up call runs without a row:\n%s", out)
			}
			m.n.ExpectCLI("", "runs", "cancel", "--force", run)
		},
		"time in a retry": func(m inlineMesh) {
			m.run("retried_with_time", `null`)
			if got := m.expectLog("retried_with_time", `charge (.*), charge (.*)`); got[0] != got[1] {
				m.T.Errorf("the step was repeated with another time: %q", got)
			}
		},
		"crash after a timeout": func(m inlineMesh) { m.run("crashes_after_timeout", `timed out`) },
		"restored deadline":     func(m inlineMesh) { m.run("restores_deadline", `timed out`) },
		"threads of a step":     func(m inlineMesh) { m.run("threads_of_step", `true,true`) },
		"batches and shared processes": func(m inlineMesh) {
			m.run("in_items", `^\[true(,true){9}\]$`)
			m.expectLog("in_items", `([^,]+, ){19}[^,]+`)
			keys := regexp.MustCompile(` \w+`).FindAllString(m.Read("in_items"), -1)
			slices.Sort(keys)
			if len(slices.Compact(keys)) != 16 {
				m.T.Errorf("calls share a key:\n%s", m.Read("in_items"))
			}
		},
		"timeout": func(m inlineMesh) {
			run := m.run("times_out", `timeout`)
			m.n.ExpectOutput(1, `hold.*cancelled`, "runs", "inspect", run)
		},
		"cancelled step": func(m inlineMesh) {
			run := e2e.SubmitNoWait(m.n, "inline/holds", "cancelled")
			m.n.AwaitOutput(`running in its caller's process`, "why", run+":3")
			m.n.AwaitOutput(`holding`, "logs", run+":3")
			m.n.ExpectCLI("", "runs", "cancel", run+":3")
			m.Write("cancelled.open", "")
			m.n.ExpectOutcome(run, `ExecutionCancelled`)
		},
		"slow steps get rows": func(m inlineMesh) {
			run := e2e.SubmitNoWait(m.n, "inline/silent_steps")
			m.n.AwaitOutput(`silent is running in its caller's process`, "why", run+":2")
			m.Write("silent1.open", "")
			m.n.AwaitOutput(`silent is running in its caller's process`, "why", run+":4")
			m.Write("silent2.open", "")
			m.n.ExpectOutcome(run, `done`)
		},
		"rerun and repair": func(m inlineMesh) {
			run := m.run("pays", `declined`)
			m.n.ExpectFailure("declined", "runs", "rerun", run+":3") // in its own process, with its caller's secret
			m.n.ExpectFailure("declined", "runs", "rerun", run, "--yes")
			m.n.ExpectCLI("", "runs", "repair", run, "--value", "10")
			m.n.ExpectOutcome(run, `^11$`)
			expectKeys(m.Mesh, "pays", map[string]int{"pay1": 1, "pay2": 3})
		},
	} {
		t.Run(name, func(t *testing.T) {
			defer func(parent *testing.T) { mesh.T = parent }(mesh.T)
			mesh.T = t
			test(mesh)
		})
	}
}

// Only the first step after an observation commits its start.
func TestInlineSequenceCommitsEachStepOnce(t *testing.T) {
	t.Parallel()
	m := startInlineMesh(t, 1)
	index := func() uint64 {
		nodes, err := m.n.Client.Nodes(t.Context())
		m.Must(err)
		return nodes.Value.Index
	}
	before := index()
	m.run("sequence", `^200$`)
	if entries := index() - before; entries > 250 {
		t.Errorf("200 steps needed %d entries", entries)
	}
}

// Recorded calls match with or without the option, and keep their keys. A changed call does not start.
func TestInlineStepsAfterChanges(t *testing.T) {
	t.Parallel()
	m := startInlineMesh(t, 1)
	serve := func(source string) {
		m.n.GracefulStop()
		m.Write("inline.py", source)
		m.n.Start()
		m.Ready()
	}
	run := m.run("pays", `declined`)
	serve(strings.Replace(inlineModule, "@task(inline=True)  # toggled", `@task(secrets="TOKEN")`, 1))
	m.n.ExpectFailure("declined", "runs", "rerun", run, "--yes")
	serve(strings.Replace(inlineModule, "VERSION = 1", "VERSION = 3", 1))
	m.n.CLI("runs", "check", run)
	m.n.ExpectFailure(`pay\(`, "runs", "rerun", run, "--yes")
	serve(inlineModule)
	m.Write("pays.open", "")
	m.n.CLI("runs", "check", run)
	m.n.ExpectCLI("", "runs", "rerun", run, "--yes")
	m.expectLog("pays", `pay1 .*(, pay2 .*){3}`)
	expectKeys(m.Mesh, "pays", map[string]int{"pay1": 1, "pay2": 3})
}

// The leader is lost between a step and its commit.
func TestInlineStepSurvivesItsLeader(t *testing.T) {
	t.Parallel()
	m := inlineMesh{Mesh: e2e.NewMesh(t)}
	m.Write("inline.py", inlineModule)
	for range 3 {
		m.Add()
	}
	m.Ready()
	leader := m.Leader()
	m.n = m.Others(leader)[0]
	m.StartWorker(m.n.Host(), "inline")
	m.n.AwaitOutput("in direct", "submit", "inline/plain", "plain")
	m.Write("holds", "")
	run := e2e.SubmitNoWait(m.n, "inline/holds", "holds")
	m.awaitLog("holds", "held")
	leader.HardKill()
	m.Write("holds.open", "")
	m.n.ExpectOutcome(run, `true`)
	m.expectLog("holds", `first, held False, released, (held False, released, )?last`) // its lease may expire
}
