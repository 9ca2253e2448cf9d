package runs

import (
	"bytes"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

const (
	// shortEventSteps is the maximum number of short-form steps in one event. shortEventInterval is
	// the minimum time between two events.
	shortEventSteps    = 2000
	shortEventInterval = 100 * time.Millisecond
	// maxErrorLength is the maximum length of an error's message, and of its line of code, in the
	// short form.
	maxErrorLength = 300
	// maxDependencies is the maximum number of dependencies that the short form lists for a step.
	maxDependencies = 100
)

// Steps serves or streams the steps of a run in short form.
func Steps(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if base.WantsStream(r) {
		return streamRun(s, w, r, runStreamFormat{send: sendShort, omitsChildren: true, minInterval: shortEventInterval})
	}
	v, run, err := ReadVisibleRun(s, w, r)
	if err != nil {
		return err
	}
	doc := apitype.Steps{Index: v.Index(), Run: newRunInfo(v, run), Steps: map[string]apitype.ShortStep{}}
	reasons := NewReasons(v)
	for step := range v.Steps(run.ID) {
		if short := newShortStep(v, run, step, reasons); len(short.Attempts) > 0 {
			doc.Steps[strconv.Itoa(step.Number)] = short
		}
	}
	base.WriteJSON(w, http.StatusOK, doc)
	return nil
}

// Step serves the full document of one step.
func Step(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.StepDoc, error) {
	v, run, err := ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	id := state.StepID{Run: run.ID, Number: number}
	step := v.Step(id)
	if step == nil {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	doc := newStepDoc(v, run, step, NewReasons(v))
	if len(doc.Executions) == 0 {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	addMetricDefinitions(s.Metrics.Definitions(r.Context(), run.ID), map[string]*apitype.StepDoc{id.String(): doc})
	doc.Types = StepTypes(s, v, r.PathValue("workspace"), step)
	return doc, nil
}

// ReadVisibleRun reads the run named in the request path, even if it is archived.
func ReadVisibleRun(s *base.Service, w http.ResponseWriter, r *http.Request) (*state.View, VisibleRun, error) {
	return ReadVisibleRunByID(s, w, r, r.PathValue("run"))
}

// ReadVisibleRunByID is like ReadVisibleRun for any run.
func ReadVisibleRunByID(s *base.Service, w http.ResponseWriter, r *http.Request, id string) (*state.View, VisibleRun, error) {
	workspace := r.PathValue("workspace")
	v, err := readRun(s, w, r, workspace, id)
	if err != nil {
		return nil, VisibleRun{}, err
	}
	run, ok := FindVisibleRun(v, workspace, id)
	if !ok {
		return nil, VisibleRun{}, RunNotFound(v, workspace, id)
	}
	return v, run, nil
}

// sendShort sends steps in short form, in batches.
func sendShort(_ context.Context, s *base.Service, out *base.EventWriter, v *state.View, run VisibleRun, steps []*state.Step, first bool) error {
	reasons := NewReasons(v)
	for {
		batch := steps[:min(len(steps), shortEventSteps)]
		steps = steps[len(batch):]
		event := apitype.Steps{Index: v.Index(), Steps: make(map[string]apitype.ShortStep, len(batch)), More: len(steps) > 0}
		for _, step := range batch {
			event.Steps[strconv.Itoa(step.Number)] = newShortStep(v, run, step, reasons)
		}
		if first {
			event.Run, first = newRunInfo(v, run), false
		}
		if err := out.Send(event); err != nil || len(steps) == 0 {
			return err
		}
	}
}

func newRunInfo(v *state.View, run VisibleRun) *apitype.RunInfo {
	doc := emptyRunDoc(v, run.Run)
	return &apitype.RunInfo{CreatedAt: doc.CreatedAt, CreatedBy: doc.CreatedBy, Schedule: doc.Schedule, Labels: doc.Labels, Parent: doc.Parent, Requires: doc.Requires, Dismissed: doc.Dismissed, Resumes: run.Durable || run.Memo, Priority: runPriority(run.Run),
		ValuesExpiredAt: doc.ValuesExpiredAt, Refresh: doc.Refresh, UnhandledFailures: doc.UnhandledFailures, UnhandledError: doc.UnhandledError}
}

// runPriority returns the priority of a run, or nil if it is the default.
func runPriority(run *state.Run) *int {
	if run.Priority == 0 {
		return nil
	}
	n := run.Priority + state.NormalPriority
	return &n
}

// StepDependencies returns the steps of the same run whose results or streams were passed to s.
func StepDependencies(s *state.Step) (dependencies []int) {
	add := func(id state.StepID) {
		if id.Run == s.Run && len(dependencies) < maxDependencies && !slices.Contains(dependencies, id.Number) {
			dependencies = append(dependencies, id.Number)
		}
	}
	for _, a := range s.Arguments {
		for _, ref := range a.References {
			if id, ok := state.ParseExecutionID(ref.ID); ok && ref.Kind == state.KindExecution {
				add(id.StepID())
			}
		}
		if !bytes.Contains(a.Data, []byte(`"stream"`)) { // much cheaper than the regexp below
			continue
		}
		for _, match := range streamHandle.FindAllSubmatch(a.Data, maxDependencies) {
			if id, ok := state.ParseStreamID(string(match[1])); ok {
				add(id.StepID)
			}
		}
	}
	return dependencies
}

// streamHandle matches a stream in the data of a value. It cannot match inside a string, because
// quotes are escaped there.
var streamHandle = regexp.MustCompile(`"type": ?"stream", ?"id": ?"([^"]+)"`)

func newShortStep(v *state.View, run VisibleRun, s *state.Step, queueReasons reasons) apitype.ShortStep {
	doc := apitype.ShortStep{
		Module:   s.Module,
		Target:   s.Target,
		Items:    s.Items,
		Item:     newBatchItem(s),
		Uses:     StepDependencies(s),
		Attempts: []apitype.ShortAttempt{},
		Streams:  map[string]string{},
	}
	if parent, ok := state.ParseExecutionID(s.Parent); ok {
		doc.Parent, doc.Replaces = parent.Step, replacedStep(v, s, parent)
		doc.Memoized = s.MemoKey != ""
		if parent.Attempt > 1 {
			doc.ParentAttempt = parent.Attempt
		}
	}
	if s.Items == 0 {
		doc.Arguments = preview.Label(s.Arguments)
	}
	var last *state.Execution
	for e := range v.Attempts(s.ID()) {
		if run.ShowsExecution(e) {
			doc.Attempts = append(doc.Attempts, newShortAttempt(v, e, queueReasons))
			last = e
		}
	}
	for stream := range v.StreamsByStep(s.ID()) {
		if run.showsStream(stream) {
			doc.Streams[stream.ID().String()] = streamState(stream)
		}
	}
	if last != nil {
		doc.Sent, doc.Client = s.Sent != nil, last.Session == state.ClientSession
		for in := range v.EventWaitsByStep(s.ID(), last.Workspace) {
			if query.EventReceiver(v, in) != nil {
				doc.WaitsFor = append(doc.WaitsFor, in.Event.Key)
			}
		}
	}
	if s.Number == 1 && last != nil {
		doc.RunStatus = run.Status(v)
		doc.RerunAt, doc.RerunBy = archive.RerunAt(v, last), archive.RerunBy(v, last)
		doc.WaitedMs = archive.IdleTime(v, run.Run, max(run.CreatedAt, doc.RerunAt), query.Last(v, last.ID()))
	}
	return doc
}

// replacedStep returns the number of the latest earlier step that failed for the same call, or 0.
func replacedStep(v *state.View, s *state.Step, parent state.ExecutionID) int {
	caller := v.Execution(parent)
	if s.MemoKey == "" || caller == nil {
		return 0
	}
	for e := range v.FailedBefore(s, caller.Workspace) {
		if parent.Attempt > 1 || isRepeatedCall(v, v.Step(parent.StepID())) {
			return e.Step
		}
		break
	}
	return 0
}

// isRepeatedCall reports whether s replaces a failed step.
func isRepeatedCall(v *state.View, s *state.Step) bool {
	parent, ok := state.ParseExecutionID(s.Parent)
	return ok && replacedStep(v, s, parent) != 0
}

func newShortAttempt(v *state.View, e *state.Execution, queueReasons reasons) apitype.ShortAttempt {
	doc := apitype.ShortAttempt{Number: e.Attempt, FailedItems: e.FailedItems, CreatedAt: e.CreatedAt,
		AssignedAt: e.AssignedAt, CompletedAt: e.CompletedAt, StartsAt: StartsAt(e),
		SilentSince: contactLostAt(v, e),
		Repair:      newRepairDoc(e.Repair), Reason: queueReasons.forExecution(e), Assets: values.ExecutionAssets(v, e.ID()), By: archive.Creator(v, e.CreatedBy), Answered: answeredInputs(v, e.ID()),
		CleanupDeadline: cleanupDeadline(e)}
	doc.Warnings = repair.CurrentWarnings(v, e)
	if node := nodeName(v, e.Node); node != nil {
		doc.Node = *node
	}
	result := e.Result
	if result != nil && result.Link != "" {
		result = query.Outcome(v, e.ID()) // nil while the linked execution is still running
		last := query.Last(v, e.ID())
		if doc.CleanupDeadline = cleanupDeadline(last); last != nil && last.CompletedAt > e.CompletedAt {
			doc.ResultAt = last.CompletedAt
		}
	}
	switch {
	case e.Result == nil && !e.HasStarted() && !e.IsReleased():
		doc.Status = StatusQueued
	case result == nil:
		doc.Status = StatusRunning
	case result.Type == state.ResultSuspended, result.Type == state.ResultRecurred:
		doc.Status = result.Type.String()
	default:
		doc.Status = OutcomeStatus(result.Type.String())
		if doc.Reason = result.Reason; result.Type == state.ResultTimeout {
			doc.Reason = "it exceeded its timeout"
		}
		doc.Error = newShortError(result.Error)
	}
	for in := range v.InputsByExecution(e.ID()) {
		if in.Event == nil && !hasResponse(in) && calls.IsAwaited(v, in.ID()) {
			doc.Questions = append(doc.Questions, in.ID().String())
		}
	}
	doc.Cached = e.Result != nil && e.Result.Type == state.ResultCached
	doc.CachedFrom = newCacheOrigin(v, e)
	doc.Inline = e.InlineIn != 0
	return doc
}

func newShortError(e *state.Error) *apitype.ShortError {
	if e == nil {
		return nil
	}
	doc := &apitype.ShortError{Type: e.Type, Message: truncate.Runes(e.Message, maxErrorLength, "…")}
	frames := make([]apitype.Frame, len(e.Frames))
	for i, f := range e.Frames {
		frames[i] = apitype.Frame{File: f.File, Line: f.Line, Name: apitype.OrNil(f.Name), Code: apitype.OrNil(f.Code)}
	}
	if doc.Frame = apitype.Raised(frames); doc.Frame != nil && doc.Frame.Code != nil {
		*doc.Frame.Code = truncate.Runes(*doc.Frame.Code, maxErrorLength, "…")
	}
	return doc
}
