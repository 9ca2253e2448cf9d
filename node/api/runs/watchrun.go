package runs

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// runStreamFormat defines how a stream encodes the steps of a run.
type runStreamFormat struct {
	// send sends steps as they are in a view. first is true on the first call.
	send func(ctx context.Context, s *base.Service, out *base.EventWriter, v *state.View, run VisibleRun, steps []*state.Step, first bool) error
	// omitsChildren indicates that a step's document does not change when the step calls other
	// steps.
	omitsChildren bool
	// minInterval is the minimum time between two events, so that changes are batched.
	minInterval time.Duration
}

// streamRun sends a run and then its changes, until the client disconnects or the node stops.
func streamRun(s *base.Service, w http.ResponseWriter, r *http.Request, format runStreamFormat) error {
	workspace, id := r.PathValue("workspace"), r.PathValue("run")
	v, err := readRun(s, w, r, workspace, id)
	if err != nil {
		return err
	}
	run, ok := FindVisibleRun(v, workspace, id)
	if !ok {
		return RunNotFound(v, workspace, id)
	}
	ctx, done, err := s.BeginStream(r)
	if err != nil {
		return err
	}
	defer done()
	out := base.NewEventWriter(w)
	start := time.Now()
	watch := NewRunWatch(run)
	watch.ignoreChildren = format.omitsChildren
	steps, changed := watch.Scan(v)
	if format.send(ctx, s, out, v, run, steps, true) != nil {
		return nil
	}
	lastSent := time.Now()
	for {
		base.Throttle(ctx, format.minInterval, time.Since(start))
		if v = nextView(ctx, s, changed); v == nil {
			return nil
		}
		if v, err = s.Archive.WithRelated(ctx, v, id); err != nil {
			return nil // the client reconnects
		}
		if current := v.Run(id); current == nil || current.ValuesExpiredAt != run.ValuesExpiredAt {
			return nil // the client reconnects, and gets an error or a new snapshot
		}
		start = time.Now()
		steps, changed = watch.Scan(v)
		switch {
		case len(steps) > 0:
			err = format.send(ctx, s, out, v, run, steps, false)
			lastSent = time.Now()
		case time.Since(lastSent) >= base.KeepAliveInterval:
			if _, err := s.State.Read(ctx, false); base.IsBehind(err) {
				return nil // this replica is behind; the client reconnects and is forwarded
			}
			err = out.KeepAlive()
			lastSent = time.Now()
		}
		if err != nil {
			return nil // the client disconnected or is too slow
		}
	}
}

// sendSteps sends the full documents of a run's steps, with the run document on the first call.
// Many steps are split across events, each built after the client has accepted the previous one.
func sendSteps(ctx context.Context, s *base.Service, out *base.EventWriter, v *state.View, run VisibleRun, steps []*state.Step, first bool) error {
	var doc *apitype.RunDoc
	if first {
		doc = emptyRunDoc(v, run.Run)
	}
	definitions, reasons := s.Metrics.Definitions(ctx, run.ID), NewReasons(v)
	for {
		batch := steps[:min(len(steps), base.EventSteps)]
		steps = steps[len(batch):]
		docs := make(map[string]*apitype.StepDoc, len(batch))
		for _, step := range batch {
			docs[step.ID().String()] = newStepDoc(v, run, step, reasons)
		}
		addMetricDefinitions(definitions, docs)
		event := apitype.RunEventDoc{Index: v.Index(), Steps: docs, More: len(steps) > 0}
		if doc != nil {
			doc.Steps, event.Steps, event.Document = docs, nil, doc
			doc = nil
		}
		if err := out.Send(event); err != nil || len(steps) == 0 {
			return err
		}
	}
}

// nextView waits for a change, or at most RecheckInterval, and returns the current view. It returns
// nil when ctx is done.
func nextView(ctx context.Context, s *base.Service, changed *state.Watch) *state.View {
	waitCtx, cancel := context.WithTimeout(ctx, base.RecheckInterval)
	_ = changed.Wait(waitCtx) // the state is reread either way
	cancel()
	if ctx.Err() != nil {
		return nil
	}
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return nil
	}
	return snap.View
}

// maxWatchedExecutions is the maximum number of unfinished executions that are watched for new
// dependencies, groups and memo hits. For any further executions, these appear only when the
// execution next changes.
const maxWatchedExecutions = 100

// runWatch finds the steps of a run that have changed since its last scan. Rows are never modified
// in place, so a row is unchanged if and only if its pointer is the same.
type runWatch struct {
	run  VisibleRun
	seen map[state.ExecutionID]*state.Execution
	// relatedCounts counts, for each unfinished execution, its dependencies, groups, memo hits,
	// inputs and streams, and their state changes. These change without the execution's row
	// changing.
	relatedCounts map[state.ExecutionID]int
	// unresolved holds the linked executions whose target has no outcome yet.
	unresolved map[state.ExecutionID]bool
	// reasons holds the reason why each queued execution cannot start. It changes as sessions
	// change.
	reasons map[state.ExecutionID]string
	// status is that of the run, which also depends on the workflows that it has called.
	status string
	// ignoreChildren omits steps whose only change is that they called other steps.
	ignoreChildren bool
}

func NewRunWatch(run VisibleRun) *runWatch {
	return &runWatch{run: run, seen: map[state.ExecutionID]*state.Execution{}, relatedCounts: map[state.ExecutionID]int{}, unresolved: map[state.ExecutionID]bool{},
		reasons: map[state.ExecutionID]string{}}
}

// Scan returns the new or changed steps, and a watch that fires on the next change.
func (w *runWatch) Scan(v *state.View) ([]*state.Step, *state.Watch) {
	watchedView := v.Watching() // watch only the rows that signal a change, not everything that the documents read
	dirty, relatedCounts, reasons := map[state.StepID]bool{}, map[state.ExecutionID]int{}, NewReasons(v)
	for e := range watchedView.RunExecutions(w.run.ID, 0) {
		if !w.run.ShowsExecution(e) {
			continue
		}
		id := e.ID()
		old := w.seen[id]
		if old != e {
			w.seen[id] = e
			dirty[id.StepID()] = true
		}
		if old == nil && !w.ignoreChildren {
			markParent(v, id.StepID(), dirty)
		}
		if e.Result != nil && e.Result.Link != "" && (old != e || w.unresolved[id]) {
			w.checkLinked(watchedView, id, dirty)
		}
		if e.Result == nil || w.unresolved[id] {
			if reason := reasons.forExecution(e); reason != w.reasons[id] {
				w.reasons[id] = reason
				dirty[id.StepID()] = true
			}
		}
		if e.Session != "" && (e.Result == nil || e.Lease > 0) && len(relatedCounts) < maxWatchedExecutions { // it may write streams after its result
			relatedCounts[id] = countRelated(watchedView, id)
			if relatedCounts[id] != w.relatedCounts[id] {
				dirty[id.StepID()] = true
			}
		}
	}
	w.relatedCounts = relatedCounts
	if status := w.run.Status(v); status != w.status {
		w.status = status
		dirty[state.StepID{Run: w.run.ID, Number: 1}] = true
	}
	var steps []*state.Step
	for id := range dirty {
		if s := v.Step(id); s != nil {
			steps = append(steps, s)
		}
	}
	slices.SortFunc(steps, func(a, b *state.Step) int { return cmp.Compare(a.Number, b.Number) })
	return steps, watchedView.Changed()
}

// checkLinked marks the step of a linked execution as dirty once the execution's outcome becomes
// available.
func (w *runWatch) checkLinked(watchedView *state.View, id state.ExecutionID, dirty map[state.StepID]bool) {
	if query.Outcome(watchedView, id) == nil {
		w.unresolved[id] = true
	} else if w.unresolved[id] {
		delete(w.unresolved, id)
		dirty[id.StepID()] = true
	}
}

// markParent marks the calling step as dirty, because its list of children has grown.
func markParent(v *state.View, id state.StepID, dirty map[state.StepID]bool) {
	if s := v.Step(id); s != nil && s.Parent != "" {
		if parent, ok := state.ParseExecutionID(s.Parent); ok {
			dirty[parent.StepID()] = true
		}
	}
}

func countRelated(v *state.View, id state.ExecutionID) (n int) {
	for d := range v.Dependencies(id) {
		n++
		if inputID, ok := state.ParseInputID(d.On); ok && hasResponse(v.Input(inputID)) {
			n++
		}
	}
	for in := range v.InputsByExecution(id) {
		n++
		if hasResponse(in) {
			n++
		}
	}
	for range v.Groups(id) {
		n++
	}
	for range v.PersistedBy(id) {
		n++
	}
	for range v.Hits(id) {
		n++
	}
	for s := range v.StreamsByStep(id.StepID()) {
		n++
		if s.Paused {
			n++
		}
		if s.End != nil {
			n += 2
		}
	}
	return n
}

// hasResponse reports whether an input has a response.
func hasResponse(in *state.Input) bool { return in != nil && in.Response != nil }
