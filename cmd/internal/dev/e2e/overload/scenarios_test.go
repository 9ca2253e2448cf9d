//go:build e2e

package overload

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// The goals that a scenario may be unable to meet. No bystander may ever fail or restart.
const (
	noElection = "no election"
	noRefusal  = "no submission is refused"
)

type scenario struct {
	name, task string
	// fault runs while the task does. If it is nil, the task runs until it ends, or for loadPeriod.
	fault func(*mesh)
	// marker, if set, is what the task records once its load has begun.
	marker string
	// stoppedWith matches the task's error, if the node must stop it.
	stoppedWith string
	// misses gives the reason for each goal that it may miss.
	misses map[string]string
}

const loadPeriod = 20 * time.Second

var (
	withoutQuorum = map[string]string{noElection: "the leader loses its majority", noRefusal: "nothing can be committed"}
	withoutDisks  = map[string]string{noElection: "the leader waits for its disk", noRefusal: "nothing can be committed"}
	dirtyPages    = map[string]string{noElection: "unwritten pages fill the memory, and the node's allocations wait for the disk"}
	suddenLoad    = map[string]string{noElection: "the supervisor needs CPU time to lower the priority of so many processes"}
)

var scenarios = []scenario{
	{name: "idle", task: "idle"},
	{name: "oversized export", task: "export", stoppedWith: `out of disk space: it had written at least \d+ MiB`, misses: dirtyPages},
	{name: "export in small files", task: "export_parts", stoppedWith: `out of disk space`, misses: dirtyPages},
	{name: "full TMPDIR", task: "temporary_file", stoppedWith: `out of disk space`, misses: dirtyPages},
	{name: "slow memory growth", task: "grow_slowly", stoppedWith: `out of memory: .* \(\d+ MiB`},
	{name: "fast memory growth", task: "grow_fast", stoppedWith: `out of memory|OOM-killed`},
	{name: "1000 threads", task: "threads", stoppedWith: `too many processes: it had \d+ processes and threads`},
	{name: "computing in every slot", task: "every_slot"},
	{name: "16 processes", task: "pool_16", marker: "spinning"},
	{name: "64 processes", task: "pool_64", marker: "spinning", misses: suddenLoad},
	{name: "256 processes", task: "pool_256", marker: "spinning", misses: suddenLoad},
	{name: "page cache thrashing", task: "thrash_cache", misses: dirtyPages},
	{name: "SQLite commit loop", task: "commit"},
	{name: "large files with fsync", task: "save"},
	{name: "printing 100 MB", task: "print_100_mb"},
	{name: "result of 100 MB", task: "return_100_mb"},
	{name: "51000 calls", task: "many_calls"},
	{name: "network outage", task: "idle", fault: func(m *mesh) { m.cutNetwork(12 * time.Second) }, misses: withoutQuorum},
	{name: "network outage during fsync", task: "save", fault: cutNetworkWhileDisksHang, misses: withoutQuorum},
	{name: "frozen disks", task: "idle", fault: freezeDisks, misses: withoutDisks},
}

func (m *mesh) freezeDisks() (thaw func()) {
	var thaws []func()
	for _, machine := range m.machines {
		thaws = append(thaws, machine.freezeDisk())
	}
	return func() {
		for _, thaw := range thaws {
			thaw()
		}
	}
}

func cutNetworkWhileDisksHang(m *mesh) {
	defer m.freezeDisks()()
	m.cutNetwork(12 * time.Second)
}

func freezeDisks(m *mesh) {
	defer m.freezeDisks()()
	time.Sleep(10 * time.Second)
	out := m.Nodes[0].CLI("doctor").Stdout
	if !strings.Contains(out, "its disk did not respond") || strings.Contains(out, "recover") {
		m.T.Errorf("doctor misdiagnoses the frozen disks:\n%s", out)
	}
	time.Sleep(5 * time.Second)
}

// TestOverload reports a row for each scenario. The scenarios share a core and a network, so they run one
// at a time. Any delay of 300 ms causes an election, even one of the test's own machine, so a scenario
// fails for an election only if it has one twice.
func TestOverload(t *testing.T) {
	for _, s := range scenarios {
		hadElection := false
		t.Run(s.name, func(t *testing.T) { hadElection = s.run(t) })
		if hadElection {
			t.Run(s.name+" again", func(t *testing.T) {
				if s.run(t) {
					t.Error("it has had an election twice")
				}
			})
		}
	}
}

// report logs a line, and appends it to the file that COFLUX_TEST_REPORT names, if any.
func report(t *testing.T, format string, args ...any) {
	t.Logf(format, args...)
	if file, err := os.OpenFile(os.Getenv("COFLUX_TEST_REPORT"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err == nil {
		defer file.Close()
		_, _ = fmt.Fprintf(file, format+"\n", args...)
	}
}

// run reports whether there was an election that the scenario does not explain.
func (s scenario) run(t *testing.T) (hadElection bool) {
	m := startMesh(t)
	bystanders := slices.Concat(m.startEverywhere("plain"), m.startEverywhere("retried"))
	m.awaitStarts("plain")
	m.awaitStarts("retried")
	term, stopProbes := m.nodes().Term, m.startProbes()
	offenders := m.startEverywhere(s.task)
	s.await(m, offenders)
	probes := stopProbes()
	m.Must(os.WriteFile(m.work+"/stop", nil, 0o644))

	for _, run := range bystanders {
		if text, ok := m.outcome(run); !ok {
			t.Errorf("a bystander has failed: %s", text)
		}
	}
	if starts := m.starts("retried"); len(starts) != len(m.Nodes) {
		t.Errorf("bystanders have restarted: %v", starts)
	}
	wait, failures := m.awaitProbes(probes)
	if len(failures) > 0 {
		t.Errorf("%d other runs have failed, such as: %s", len(failures), failures[0])
	}
	stalls := s.checkOffenders(m, offenders)
	elections := m.nodes().Term - term
	report(t, "%s: %d elections, %d refused, waits up to %.1f s, %d stalls", s.name, elections, len(probes.refused), wait.Seconds(), stalls)
	if len(probes.refused) > 0 && !s.explainsMiss(t, noRefusal) {
		t.Errorf("a submission was refused: %v", probes.refused[0])
	}
	return elections > 0 && !s.explainsMiss(t, noElection)
}

// await lets the scenario take its course.
func (s scenario) await(m *mesh, offenders []string) {
	if s.marker != "" {
		m.awaitStarts(s.marker)
	}
	switch {
	case s.fault != nil:
		time.Sleep(3 * time.Second)
		s.fault(m)
		m.Leader()
	case s.stoppedWith != "":
		for _, run := range offenders {
			m.outcome(run)
		}
	default:
		deadline := time.Now().Add(loadPeriod)
		for _, run := range offenders {
			_, _ = m.Result(m.Nodes[0], run, time.Until(deadline))
		}
	}
	time.Sleep(3 * time.Second) // the mesh must also accept runs afterward
}

// checkOffenders checks that the tasks were stopped only if necessary, and that they are named wherever
// they did harm. It returns the number of stalls.
func (s scenario) checkOffenders(m *mesh, offenders []string) (stalls int) {
	for _, run := range offenders {
		text, ok := m.outcome(run)
		if ok != (s.stoppedWith == "") || !regexp.MustCompile(s.stoppedWith).MatchString(text) {
			m.T.Errorf("the task ended with %.600s", text)
		}
	}
	for _, n := range m.nodes().Nodes {
		for _, stall := range n.Stalls {
			m.T.Log(stall.DescribeUTC(n.Name))
			if stall.DurationMs > 0 {
				stalls++
			}
			mustBeNamed := s.fault == nil && (!emulated || stall.DurationMs == 0)
			if mustBeNamed && !slices.Contains(offenders, stall.RunID) {
				m.T.Errorf("the offending run is not named: %s", stall.DescribeUTC(n.Name))
			}
		}
	}
	return stalls
}

// explainsMiss reports whether the scenario has a known reason for missing a goal.
func (s scenario) explainsMiss(t *testing.T, goal string) bool {
	reason, known := s.misses[goal]
	if known {
		report(t, "  it misses the goal %q, because %s", goal, reason)
	}
	return known
}

// The retries of a task that fills a disk stay on that node, and its file stays too.
func TestRetriesFillOneDisk(t *testing.T) {
	m := startMesh(t)
	run := m.start("export", "")
	m.Nodes[0].AwaitFailure(run, "out of disk space")
	disks := m.starts("export")
	if len(disks) != 4 || len(slices.Compact(disks)) != 1 {
		t.Fatalf("the attempts wrote to %v", m.starts("export"))
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(m.machines[0].disk), disks[0], "export.csv")); err != nil {
		t.Error(err)
	}
	if out := m.Nodes[0].CLI("doctor").Stdout; !strings.Contains(out, "stopped a task of run "+run) {
		t.Errorf("doctor does not name the run:\n%s", out)
	}
}

func TestRetriesOfUnnoticedWriterFillOneDisk(t *testing.T) {
	m := startMesh(t)
	m.Nodes[0].AwaitFailure(m.start("export_unnoticed", ""), "No space left on device|out of disk space")
	if disks := m.starts("export_unnoticed"); len(slices.Compact(disks)) != 1 {
		t.Errorf("the attempts wrote to %v", m.starts("export_unnoticed"))
	}
}
