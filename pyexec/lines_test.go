package pyexec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// Output and logs of forked processes arrive like those of the execution itself: as whole lines,
// with level and logger.
func TestLogsOfForkedProcesses(t *testing.T) { forEachMode(t, logsOfForkedProcesses) }

func logsOfForkedProcesses(t *testing.T, setMode func(*Config)) {
	dir := source(t, map[string]string{"m.py": `
import logging, multiprocessing, os, sys
from coflux import log_info, task

def log_lines(i):
    print("line", i, "ends here")
    log_info("info {i}", i=i)
    logging.getLogger("pool").error("bad %d", i)

@task()
def pool():
    with multiprocessing.get_context("fork").Pool(4) as workers:
        workers.map(log_lines, range(40), 1)

@task()
def fork():
    print("parent")
    if os.fork() == 0:
        os.dup2(os.open("/dev/null", os.O_WRONLY), 1)
        print("discarded")
        log_info("child")
        os._exit(0)
    os.wait()
`})
	e := newEngine(t, func(c *Config) { setMode(c); c.Path, c.Modules = []string{dir}, []string{"m"} })
	h := e.start(protocol.Job{Module: "m", Target: "pool"}).wait(t)
	var want []string
	for i := range 40 {
		want = append(want, fmt.Sprintf("1 line %d ends here", i), fmt.Sprintf("2 info {i} i=%d", i), fmt.Sprintf(`5 bad %d logger="pool"`, i))
	}
	slices.Sort(want)
	slices.Sort(h.logs)
	if diff := cmp.Diff(want, h.logs); diff != "" {
		t.Error(h.summary(), diff)
	}
	h = e.start(protocol.Job{Module: "m", Target: "fork"}).wait(t)
	if diff := cmp.Diff([]string{"1 parent", "2 child"}, h.logs); diff != "" {
		t.Error(h.summary(), diff)
	}
}

// The parts of a line are joined until it ends, something else is logged, or output pauses for a
// while.
func TestPartialLines(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": `
import sys, time
from coflux import log_info, task

@task()
def t():
    for _ in range(20):
        print(".", end="", flush=True)
    print(" done")
    print("started", end="", flush=True)
    log_info("other")
    print(" and ended")
    print("long", end="", flush=True)
    time.sleep(3)
    print("after the pause")
    print("the end", end="", flush=True)
`})
	e := newEngine(t, func(c *Config) { c.Path, c.Modules = []string{dir}, []string{"m"} })
	h := e.start(protocol.Job{Module: "m", Target: "t"}).wait(t)
	want := []string{"1 " + strings.Repeat(".", 20) + " done", "1 started", "2 other", "1  and ended", "1 long", "1 after the pause", "1 the end"}
	if diff := cmp.Diff(want, h.logs); diff != "" {
		t.Error(h.summary(), diff)
	}
}

// A message may follow a partial line of another process. Text that only resembles a message is
// treated as output.
func TestCutMessage(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]struct {
		before string
		found  bool
	}{
		"plain": {"plain", false},
		string(logMarker) + `{"level":2,"template":"x"}`:      {"", true},
		"abc" + string(logMarker) + `{"level":2,"values":{}}`: {"abc", true},
		string(logMarker) + `{"level":2,"templ`:               {string(logMarker) + `{"level":2,"templ`, false},
	} {
		before, m, found := cutMessage([]byte(line))
		if string(before) != want.before || found != want.found || found && m.Level != 2 {
			t.Errorf("%q: %q %v %v", line, before, m, found)
		}
	}
}

// splitMessage parses SDK messages without the json package, and returns the same result as
// parseLine.
func TestSplitMessage(t *testing.T) {
	t.Parallel()
	for line, ok := range map[string]bool{
		`{"method":"log","params":{"level":2,"template":"\",\"params\":{}}"}}`: true,
		`{"id":12,"method":"select","params":{}}`:                              true,
		`{"method": "log", "params": {}}`:                                      false,
		`{"id":"x","method":"log","params":{}}`:                                false,
		`{"method":"log"}`:                                                     false,
		`{"method":"log","params":[]}`:                                         false,
		`{`:                                                                    false,
		``:                                                                     false,
	} {
		got, split := splitMessage([]byte(line))
		if split != ok {
			t.Errorf("%s: %v", line, split)
		}
		if want, _ := parseLine([]byte(line)); ok && !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", line, got, want)
		}
	}
}
