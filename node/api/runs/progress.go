package runs

import (
	"context"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// The agent throttles each metric separately, so the last point of a loop can arrive after the
	// first point of the next loop. Up to reorderPoints points within reorderMs are put in order.
	reorderPoints = 16
	reorderMs     = 1000

	defaultProgressKey = "progress"
)

// loopNumber matches the suffix with which Python distinguishes loops that have the same name.
var loopNumber = regexp.MustCompile(` #[0-9]+$`)

// Progress reports how far a run has come, and whether it waits for a person. The counts come from
// the metrics journals, so neither recording nor reading them writes to the Raft log.
func Progress(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.RunProgressQuery) (*apitype.RunProgress, error) {
	snap, err := s.ReadRuns(w, r, params.WorkspaceID, params.RunID)
	if err != nil {
		return nil, err
	}
	v, _, err := Outcome(r.Context(), s, snap.View, params.WorkspaceID, params.RunID)
	if err != nil {
		return nil, err
	}
	run := workingRun(v, params.WorkspaceID, params.RunID)
	progress, err := run.count(r.Context(), v, s.Metrics.RunReader(r.Context(), run.ID))
	if err != nil {
		return nil, err
	}
	progress.Questions = []apitype.RunQuestion{}
	for in := range v.RunInputs(run.ID) {
		isOpen := in.Event == nil && in.Response == nil
		if !isOpen || in.Workspace != params.WorkspaceID || !calls.IsAwaited(v, in.ID()) {
			continue
		}
		if !progress.Waiting {
			progress.Waiting, progress.Message = true, QuestionLine(in)
		}
		if len(progress.Questions) == int(params.Questions) {
			break
		}
		question := apitype.RunQuestion{InputID: in.ID().String(), Text: QuestionLine(in), Schema: apitype.OrNil(in.Schema)}
		progress.Questions = append(progress.Questions, question)
	}
	return &progress, nil
}

// workingRun returns the run that produces the result of a visible run: the run itself, or the one
// that it was continued as or deferred to.
func workingRun(v *state.View, workspace, id string) VisibleRun {
	run, _ := FindVisibleRun(v, workspace, id)
	root := run.Latest(v, 1)
	if root == nil {
		return run
	}
	last := query.Last(v, root.ID())
	if last == nil || last.Step != 1 {
		return run
	}
	if next, ok := FindVisibleRun(v, workspace, last.Run); ok && next.Workspace == run.Workspace {
		return next
	}
	return run
}

// count returns the workflow's own count while that is incomplete, and otherwise the latest one.
func (r VisibleRun) count(ctx context.Context, v *state.View, query journal.QueryFunc) (apitype.RunProgress, error) {
	q := journal.Query{RunID: r.ID, Workspaces: []string{r.Workspace, r.ViewedFrom}}
	latest, step, err := r.latestCount(ctx, v, query, q)
	if err != nil || step <= 1 {
		return latest, err
	}
	q.ExecutionID = state.StepID{Run: r.ID, Number: 1}.String()
	own, step, err := r.latestCount(ctx, v, query, q)
	isComplete := own.Total == nil || own.Count >= *own.Total // without a total, it may have ended long ago
	if step == 0 || isComplete {
		return latest, err
	}
	return own, nil
}

// latestCount returns the latest point of the progress metrics that q selects, and the number of
// the step that recorded it. The number is 0 if there is no point.
func (r VisibleRun) latestCount(
	ctx context.Context, v *state.View, query journal.QueryFunc, q journal.Query,
) (count apitype.RunProgress, step int, err error) {
	q.Kind, q.Last = journal.Definitions, journal.MaxPage
	page, err := query(ctx, q)
	if err != nil {
		return count, 0, err
	}
	type series struct{ execution, key string }
	definitions := map[series]apitype.MetricDefinition{}
	for _, e := range page.Entries {
		var d apitype.MetricDefinition
		if e.Metric != nil && json.Unmarshal(e.Metric.Definition, &d) == nil && d.Progress {
			definitions[series{e.ExecutionID, e.Metric.Key}] = d
			q.Keys = append(q.Keys, e.Metric.Key)
		}
	}
	if len(definitions) == 0 {
		return count, 0, nil
	}
	slices.Sort(q.Keys)
	q.Kind, q.Last, q.Keys = journal.Points, reorderPoints, slices.Compact(q.Keys)
	if page, err = query(ctx, q); err != nil {
		return count, 0, err
	}
	points := slices.DeleteFunc(page.Entries, func(e journal.Entry) bool {
		isProgress := e.Metric != nil && definitions[series{e.ExecutionID, e.Metric.Key}].Progress
		return !isProgress || r.isStartedOver(v, e.ExecutionID)
	})
	if len(points) == 0 {
		return count, 0, nil
	}
	point := lastRecorded(points)
	id, _ := state.ParseExecutionID(point.ExecutionID)
	return newCount(point.Metric, definitions[series{point.ExecutionID, point.Metric.Key}]), id.Step, nil
}

// isStartedOver reports whether a retry or rerun repeats the work of an execution from the start.
// A durable workflow keeps the calls of its earlier attempts, unless they have failed.
func (r VisibleRun) isStartedOver(v *state.View, execution string) bool {
	id, _ := state.ParseExecutionID(execution)
	e := v.Execution(id)
	if e == nil {
		return false
	}
	if start := r.latestStart(v, e.Step); start != nil && e.Attempt < start.Attempt {
		return true
	}
	start := r.latestStart(v, 1)
	hasFailed := e.Result != nil && (e.Result.Type.Failed() || e.Result.Type == state.ResultCancelled)
	isKept := r.Durable && !hasFailed
	return !isKept && start != nil && e.CreatedAt < start.CreatedAt
}

// latestStart returns the latest attempt of a step that does not resume the one before it.
func (r VisibleRun) latestStart(v *state.View, step int) *state.Execution {
	e := r.Latest(v, step)
	for e != nil {
		previous := v.Execution(state.ExecutionID{Run: e.Run, Step: step, Attempt: e.Attempt - 1})
		if previous == nil {
			break
		}
		wasSuspended := previous.Result != nil && previous.Result.Type == state.ResultSuspended
		if !wasSuspended && e.ReplayFrom == 0 {
			break
		}
		e = previous
	}
	return e
}

// lastRecorded returns the point that was recorded last, among points in the order of their arrival.
func lastRecorded(points []journal.Entry) journal.Entry {
	newest := points[len(points)-1]
	last := newest
	for _, p := range points {
		mayBeLater := p.ExecutionID == newest.ExecutionID && newest.Timestamp-p.Timestamp < reorderMs
		if mayBeLater && p.Metric.At > last.Metric.At {
			last = p
		}
	}
	return last
}

func newCount(point *journal.Metric, d apitype.MetricDefinition) apitype.RunProgress {
	lower := 0.0
	if d.Lower != nil {
		lower = *d.Lower
	}
	count := apitype.RunProgress{Count: point.Value - lower}
	if d.Upper != nil {
		count.Total = new(*d.Upper - lower)
	}
	if name := loopNumber.ReplaceAllString(point.Key, ""); name != defaultProgressKey {
		count.Message = name
	}
	return count
}
