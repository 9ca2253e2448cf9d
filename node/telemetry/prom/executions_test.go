package prom

import (
	"bytes"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// mesh is a store with one workspace, whose executions a test writes directly.
type mesh struct {
	*testing.T
	store     *state.Store
	collector *Executions
	now       int64
}

func newMesh(t *testing.T) *mesh {
	store := state.New()
	m := &mesh{t, store, NewExecutions(store), time.Now().UnixMilli()}
	m.put(&state.Workspace{ID: "W1", State: state.WorkspaceActive})
	return m
}

// put commits rows in one entry, one second after the previous entry.
func (m *mesh) put(rows ...state.Row) {
	m.Helper()
	m.now += 1000
	scratch := m.store.Scratch()
	err := scratch.Try(func(tx *state.Tx) error {
		for _, r := range rows {
			tx.Put(r)
		}
		return nil
	})
	if err != nil {
		m.Fatal(err)
	}
	entry, err := scratch.Entry(m.now).Encode()
	if err == nil {
		err = m.store.Apply(entry)
	}
	if err != nil {
		m.Fatal(err)
	}
}

// root returns the root execution of a run, created in the next entry.
func (m *mesh) root(run string) state.Execution {
	return state.Execution{Run: run, Step: 1, Attempt: 1, Workspace: "W1", Module: "m", Target: "t", Type: state.TypeWorkflow, Tier: state.TierRoot,
		CreatedAt: m.now + 1000, Due: true}
}

// check compares the named metrics, as Prometheus scrapes them, ignoring zero values. For a
// histogram it compares the sum.
func (m *mesh) check(want map[string]float64, names ...string) {
	m.Helper()
	rec := httptest.NewRecorder()
	Handler(hclog.NewNullLogger(), m.collector).ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(rec.Body)
	if err != nil {
		m.Fatal(err)
	}
	got := map[string]float64{}
	for _, name := range names {
		for _, metric := range families[name].GetMetric() {
			key := name
			for _, label := range metric.GetLabel() {
				key += " " + label.GetValue()
			}
			if value := metric.GetGauge().GetValue() + metric.GetCounter().GetValue() + metric.GetHistogram().GetSampleSum(); value != 0 {
				got[key] = value
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		m.Errorf("-want +got:\n%s", diff)
	}
}

func TestMetricsTrackRunLifecycle(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	e := m.root("R1")
	e.Wait = state.WaitAll
	m.put(&e)
	m.check(map[string]float64{"coflux_runs waiting": 1, "coflux_runs_created_total": 1}, "coflux_runs", "coflux_runs_created_total")

	queued := e
	queued.Wait = state.WaitNone
	m.put(&queued)
	m.check(map[string]float64{"coflux_runs queued": 1}, "coflux_runs")

	running := queued
	running.Session, running.AssignedAt = "S1", m.now+1000
	m.put(&running)
	m.check(map[string]float64{"coflux_runs running": 1, "coflux_queue_seconds": 1}, "coflux_runs", "coflux_queue_seconds")

	// The attempt fails and another one follows: the run has not ended.
	failed, retry := running, m.root("R1")
	failed.Result, failed.CompletedAt, retry.Attempt = &state.Result{Type: state.ResultError}, m.now+1000, 2
	m.put(&failed, &retry)
	m.check(map[string]float64{"coflux_runs queued": 1, "coflux_executions_ended_total failed": 1, "coflux_execution_seconds workflow": 1},
		"coflux_runs", "coflux_runs_ended_total", "coflux_executions_ended_total", "coflux_execution_seconds")

	done := retry
	done.Result, done.CompletedAt = &state.Result{Type: state.ResultValue}, m.now+1000
	m.put(&done)
	m.check(map[string]float64{"coflux_runs_ended_total completed": 1}, "coflux_runs", "coflux_runs_ended_total")

	// A row restored from the archive counts neither as created nor as ended.
	old := done
	old.Run = "R2"
	m.put(&old)
	m.check(map[string]float64{"coflux_runs_ended_total completed": 1, "coflux_runs_created_total": 1}, "coflux_runs", "coflux_runs_ended_total", "coflux_runs_created_total")
}

// An execution that waited for a dependency counts as ready only from the end of that wait, and
// executions in a paused workspace do not count.
func TestQueueAge(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	m.now -= 100_000
	first := m.root("R1")
	first.Wait = state.WaitAll
	m.put(&first)
	m.now += 50_000
	ready, second := first, m.root("R2")
	ready.Wait = state.WaitNone
	m.put(&ready)
	since := m.now
	m.put(&second)
	if got := m.collector.oldestReadyTime(m.store.View()); got != since {
		t.Errorf("the oldest execution became ready at %d, want %d", got, since)
	}
	m.put(&state.Workspace{ID: "W1", State: state.WorkspacePaused})
	if got := m.collector.oldestReadyTime(m.store.View()); got != 0 {
		t.Errorf("the oldest execution in a paused workspace became ready at %d", got)
	}
}

// A snapshot replaces all entries before it.
func TestRestoredStateIsCounted(t *testing.T) {
	t.Parallel()
	from, to := newMesh(t), newMesh(t)
	a, b := from.root("R1"), from.root("R2")
	from.put(&a, &b)
	replaced := to.root("R3")
	to.put(&replaced)
	var snapshot bytes.Buffer
	if _, err := from.store.Freeze().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := to.store.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	to.check(map[string]float64{"coflux_runs queued": 2, "coflux_executions queued": 2}, "coflux_runs", "coflux_executions")
}

// The root of a connection neither waits in a queue nor runs on a node.
func TestConnectionIsCountedButNotTimed(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	root := m.root("R1")
	root.Session, root.AssignedAt = state.ClientSession, root.CreatedAt
	m.put(&root)
	m.check(map[string]float64{"coflux_runs_created_total": 1}, "coflux_runs_created_total")
	closed := root
	closed.Result, closed.CompletedAt = &state.Result{Type: state.ResultValue}, m.now+1000
	m.put(&closed)
	m.check(map[string]float64{}, "coflux_runs", "coflux_executions", "coflux_execution_seconds")
}
