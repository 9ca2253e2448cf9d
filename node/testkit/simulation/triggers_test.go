package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"golang.org/x/sys/unix"
)

// TestSimTriggers adds rows and files while nodes die, leaders change, clocks jump, the directory
// disappears, the code changes and a workflow is renamed. Each row and file gets exactly one run,
// as does each new version of a file whose size and modification time are unchanged. Each
// successful run for a file triggers exactly one follow-up run.
func TestSimTriggers(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	forEachSeed(t, 3, 30, func(t *testing.T, seed uint64) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) { runTriggerSimulation(t, seed, dir) })
	})
}

// triggerFixture holds the files and rows that the triggers watch.
type triggerFixture struct {
	*nemesis
	folder string
	files  int
	// name is the current name of the workflow for files. versions counts the versions of the file
	// that is repeatedly overwritten.
	name     string
	versions int
	rows     atomic.Int64
}

func runTriggerSimulation(t *testing.T, seed uint64, dir string) {
	c := newSimCluster(t, 4)
	c.encodeFrames, c.shortLease = seed%2 == 0, 3_000
	w := &triggerFixture{nemesis: &nemesis{simCluster: c, rng: rand.New(rand.NewPCG(seed, 1)), log: t.Logf, faulted: map[string]bool{}}, folder: filepath.Join(dir, "drop"), name: "file"}
	w.must(os.Mkdir(w.folder, 0o700))
	done := func(*simProcess, string) (string, error) { return "done", nil }
	c.programs = map[string]program{"row": w.row, "file": done, "renamed": done, "after": done}
	c.sources = map[string]*state.Source{
		"row":   {Kind: state.SourceFunction, What: []string{"rows"}, Every: 1000},
		"file":  {Kind: state.SourceFiles, What: []string{w.folder + "/*"}, Every: 1000, Rest: 500, Name: "files"},
		"after": {Kind: state.SourceFinished, What: []string{"m/file", "m/renamed"}},
	}
	c.sources["renamed"] = c.sources["file"]
	defer c.stop()
	c.bootstrap(3)
	w.deploy(true)
	for range 12 {
		w.addEvents()
		w.fault()
		w.sleepUpTo(1500)
		w.injectTriggerFault()
	}
	w.heal()
	for _, n := range c.all() {
		n.skew.Store(0)
	}
	defer func() {
		if l := w.leader(); t.Failed() && l != nil {
			t.Logf("%d files, %d rows; the latest polls: %+v", w.files, w.rows.Load(), l.coord.Leader().PollStatuses(w.workspace()))
		}
	}()
	w.eventually("all files and rows have runs", 3*time.Minute, func() bool {
		l := w.leader()
		return l != nil && w.startedRuns(l, "row") >= w.rows.Load() && w.startedRuns(l, w.name) >= int64(w.files+w.versions)
	})
	w.quiesce()
	time.Sleep(5 * time.Second) // allow time for polls that would find duplicates
	w.checkRunCounts()
}

func (w *triggerFixture) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *triggerFixture) workspace() string {
	return w.waitLeader().store.View().WorkspaceByName("p", "w").ID
}

func (w *triggerFixture) startedRuns(node *simNode, target string) int64 {
	v := node.store.View()
	return v.Trigger(v.WorkspaceByName("p", "w").ID, "m/"+target).Started
}

// deploy registers the workflows, with or without the polling triggers.
func (w *triggerFixture) deploy(polling bool) {
	m := core.ModuleManifest{Module: "m"}
	for _, name := range []string{"after", "file", "renamed", "row"} {
		workflow := core.WorkflowDefinition{Name: name, Definition: fmt.Append(nil, polling, w.name)}
		if polling && (name == "row" || name == w.name) || name == "after" {
			workflow.Trigger = w.sources[name]
		}
		m.Workflows = append(m.Workflows, workflow)
	}
	w.submit(&deployments.RegisterManifests{Workspace: w.workspace(), Modules: []core.ModuleManifest{m}})
}

// addEvents adds some files and rows. Occasionally there are more rows than fit in one request.
func (w *triggerFixture) addEvents() {
	for range w.rng.IntN(4) {
		w.must(os.WriteFile(filepath.Join(w.folder, strconv.Itoa(w.files)), nil, 0o600))
		w.files++
	}
	w.replace()
	w.rows.Add(int64(w.rng.IntN(4)))
	if w.rng.IntN(8) == 0 {
		w.rows.Add(40)
	}
}

// replace overwrites a file with different content of the same size and modification time, once its
// current content has triggered a run.
func (w *triggerFixture) replace() {
	l, runs := w.leader(), 0
	if l == nil {
		return
	}
	for run := range l.store.View().RunsByWorkspace(l.store.View().WorkspaceByName("p", "w").ID, 0, "") {
		if run.Labels["file"] == "balance" {
			runs++
		}
	}
	if runs != w.versions {
		return
	}
	name := filepath.Join(w.folder, "balance")
	changeTime := func() unix.Timespec {
		var st unix.Stat_t
		_ = unix.Stat(name, &st) // zero until the file exists
		return st.Ctim
	}
	for initial := changeTime(); changeTime() == initial; { // ctime has coarse resolution
		w.must(os.WriteFile(name+".tmp", fmt.Appendf(nil, "%3d", w.versions), 0o600))
		w.must(errors.Join(os.Chtimes(name+".tmp", time.Unix(1, 0), time.Unix(1, 0)), os.Rename(name+".tmp", name)))
	}
	w.versions++
}

// injectTriggerFault injects one of the faults that affect only triggers.
func (w *triggerFixture) injectTriggerFault() {
	switch w.rng.IntN(8) {
	case 0:
		skew := time.Duration(w.rng.IntN(3)-1) * time.Hour
		for _, n := range w.all()[w.rng.IntN(2)*2:] {
			n.skew.Store(int64(skew))
		}
	case 1, 2: // an empty mount point, or none
		w.must(os.Rename(w.folder, w.folder+".unmounted"))
		if w.rng.IntN(2) == 0 {
			w.must(os.Mkdir(w.folder, 0o700))
		}
		w.sleepUpTo(5000)
		w.must(errors.Join(os.RemoveAll(w.folder), os.Rename(w.folder+".unmounted", w.folder)))
	case 3:
		w.deploy(false)
		w.sleepUpTo(500)
		w.deploy(true)
	case 4:
		workspace := w.workspace()
		w.submit(&triggers.PauseTrigger{Workspace: workspace, Name: "m/row"})
		w.sleepUpTo(500)
		w.submit(&triggers.PauseTrigger{Workspace: workspace, Name: "m/row", Resume: true})
	case 5:
		w.name = map[string]string{"file": "renamed", "renamed": "file"}[w.name]
		w.deploy(true)
	}
}

// row is both the workflow and the poll function, which returns the rows after its cursor. It is
// slow, so that faults overlap with it.
func (w *triggerFixture) row(p *simProcess, _ string) (string, error) {
	if !p.job.Poll {
		return "done", nil
	}
	var last int64
	_ = json.Unmarshal(p.job.Checkpoints["state"].Value, &last) // empty on the first poll
	rows, rng := w.rows.Load(), newProgramRand(p.job.ExecutionID)
	for id := last; id < rows; id++ {
		if _, err := p.submitWith(withOptions(nil), "row", fmt.Sprint(id, strings.Repeat(" ", 3000))); err != nil {
			return "", err
		}
	}
	if rows > last {
		p.send(func() {
			p.host.SaveCheckpoints(protocol.CheckpointUpdate{Set: map[string]protocol.Value{"state": protocol.Inline(fmt.Append(nil, rows))}}, func() {})
		})
	}
	if p.sleep(time.Duration(rng.IntN(1500)) * time.Millisecond); rng.IntN(6) == 0 {
		return "", errors.New("the database is unavailable")
	}
	return "", nil
}

// checkRunCounts compares the runs with the files and rows that were added.
func (w *triggerFixture) checkRunCounts() {
	v, runs := w.waitLeader().store.View(), map[string]int{}
	for run := range v.RunsByWorkspace(w.workspace(), 0, "") {
		var argument string
		w.must(json.Unmarshal(v.Step(state.StepID{Run: run.ID, Number: 1}).Arguments[0].Data, &argument))
		if run.Target == "after" {
			runs["after "+run.Labels["after"]]++
			continue
		}
		target := strings.Replace(run.Target, "renamed", "file", 1)
		runs[target+" "+filepath.Base(strings.TrimSpace(argument))]++
		if target == "file" && query.Outcome(v, state.ExecutionID{Run: run.ID, Step: 1, Attempt: 1}).Type == state.ResultValue {
			runs["after "+run.ID]--
		}
	}
	runs["file balance"] -= w.versions
	for i := range w.files {
		runs[fmt.Sprint("file ", i)]--
	}
	for i := range w.rows.Load() {
		runs[fmt.Sprint("row ", i)]--
	}
	for key, extra := range runs {
		if extra != 0 {
			w.t.Errorf("%s: the run count is off by %+d", key, extra)
		}
	}
	for t := range v.AllTriggers() {
		for event := range v.TriggerEvents(t) {
			w.t.Errorf("leftover trigger event: %s of %s", event.Description, event.Trigger)
		}
	}
}
