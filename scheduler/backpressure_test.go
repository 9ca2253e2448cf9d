package scheduler

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// flood submits n runs with an argument of some size, and returns the last reply.
func (r *rig) flood(n, size int) (last Reply) {
	var requests []Request
	for w := r.workspace(); len(requests) < n; {
		q := submitRun(w, r.now)
		if size > 0 {
			q.Arguments, q.Labels = []state.Value{{Data: bytes.Repeat([]byte("1"), size)}}, state.Labels{celeryIDLabel: fmt.Sprintf("%036d", len(requests))}
		}
		requests = append(requests, q)
	}
	for len(requests) > 0 {
		replies := r.step(requests...)
		requests, last = requests[len(replies):], replies[len(replies)-1]
	}
	return last
}

func TestFloodIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, w := r.startRoot(), r.workspace()
	clear(r.soft.Sessions)
	r.ok(&RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow"}}}}})

	for id, limit := range map[string]int64{"A": 1 << 40, "B": 10 << 20, "older": 0} {
		r.ok(&RecordMember{ID: id, Name: id, Schema: state.Released, MemoryLimit: limit})
	}
	accepted := submitRun(w, r.now)
	run := r.ok(accepted).RunID
	if err := r.flood(2500, 0).Err; err == nil || err.Code != CodeOverloaded || !strings.Contains(err.Message, "5 MiB of memory on node B") {
		t.Fatalf("the last submission returned %v", err)
	}
	if memory := StateMemoryOf(r.store.View()); memory.Exceeds(110) {
		t.Errorf("the usage is %+v", memory)
	}
	if got := r.ok(accepted).RunID; got != run {
		t.Errorf("a duplicate returned run %s, want %s", got, run)
	}
	r.ok(&StartRun{Session: "S1", Execution: root, Module: "m", Target: "flow", IdempotencyKey: "1"})
	r.ok(&RecordMember{ID: "B", Name: "B", Schema: state.Released, MemoryLimit: 5 << 20})
	r.refused(CodeOverloaded, &StartRun{Session: "S1", Execution: root, Module: "m", Target: "flow", IdempotencyKey: "2"})
	r.ok(call("S1", root, 1))
	r.ok(&Cancel{Workspace: w, Execution: root})
	r.ok(&RemoveMember{ID: "B"})
	r.ok(submitRun(w, r.now))
}

// It is not parallel, because it measures the heap.
func TestMemoryEstimate(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	const runs = 2000
	for _, size := range []int{0, 400, 4000} {
		r := newRig(t)
		r.flood(1000, size) // fills the store's fixed buffers
		heapBefore, before := heap(), r.store.View().MemoryBytes()
		r.flood(runs, size)
		actual, estimate := (heap()-heapBefore)/runs, float64(r.store.View().MemoryBytes()-before)/runs
		if t.Logf("with %d bytes of arguments, a run takes %.0f bytes, estimated at %.0f", size, actual, estimate); estimate < 0.85*actual || estimate > 1.3*actual {
			t.Error("the estimate is inaccurate")
		}
		if size <= 400 && 1e6*estimate > 15e9*0.7*maxStateMemoryPercent/100 {
			t.Error("a million runs do not fit on a node with 16 GB")
		}
		var snapshot bytes.Buffer
		restored := state.New()
		if _, err := r.store.Freeze().WriteTo(&snapshot); err != nil || restored.Restore(&snapshot) != nil {
			t.Fatal("cannot restore a snapshot", err)
		}
		if difference := restored.View().MemoryBytes() - r.store.View().MemoryBytes(); max(difference, -difference) > 100 {
			t.Errorf("a restore changes the estimate by %d bytes", difference)
		}
	}
}

func TestRequestExpiryKeepsUpWithLargeBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range 2 {
		r.now += RequestWindow
		r.flood(600, 0)
	}
	if n := r.store.View().RowCount(state.TableRequests); n != 600 {
		t.Errorf("%d requests are recorded, want 600", n)
	}
}
