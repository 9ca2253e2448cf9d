package api

import (
	"bytes"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// shortSteps is how many steps in short form one event has, shortPause the least time between two events.
	shortSteps = 2000
	shortPause = 100 * time.Millisecond
	// maxLine is how much of an error's message, and of its line of code, the short form has.
	maxLine = 300
	// maxUses bounds the steps that the short form says another one uses.
	maxUses = 100
)

// stepsDoc has steps of a run in short form. It is also an event of the stream, which has the run at first and then the steps that are new
// or changed.
type stepsDoc struct {
	Index uint64               `json:"index"` // of the state that was read
	Run   *runFacts            `json:"run,omitempty"`
	Steps map[string]shortStep `json:"steps"`          // by number; step 1 is the workflow itself
	More  bool                 `json:"more,omitempty"` // steps as of Index follow at once
}

type runFacts struct {
	CreatedAt int64               `json:"createdAt"`
	CreatedBy *apitype.Actor      `json:"createdBy"`
	Schedule  string              `json:"schedule,omitempty"`
	Labels    map[string]string   `json:"labels,omitempty"`
	Parent    *apitype.ExecRef    `json:"parent"`   // the execution that called the workflow, null for a run that was submitted
	Requires  map[string][]string `json:"requires"` // tags that nodes have to provide, for all steps
	// Resumes says that step 1, if it is run again, takes the results of the steps that have succeeded: the run is durable, or memoised.
	Resumes bool `json:"resumes"`
	// Priority is from 0 to 9; left out if it is 5, the normal one.
	Priority *int `json:"priority,omitempty"`
}

type shortStep struct {
	Module string `json:"module"`
	Target string `json:"target"`
	// Arguments are those of the call, in short: `30, "eu"`. A batch has none.
	Arguments string             `json:"arguments,omitempty"`
	Parent    int                `json:"parent,omitempty"`   // the number of the step that called it
	RerunAt   int64              `json:"rerunAt,omitempty"`  // of step 1: when a person has last run the workflow again, ms
	RerunBy   string             `json:"rerunBy,omitempty"`  // who that was
	WaitedMs  int64              `json:"waitedMs,omitempty"` // of step 1: for how long nothing of the run was done, as in the list of runs
	Items     int                `json:"items,omitempty"`    // how many calls it makes, one after the other, if it is a batch of task.map()
	Item      *apitype.BatchItem `json:"item,omitempty"`     // set if it stands for an item that was in a batch before
	Replaces  int                `json:"replaces,omitempty"` // the number of a failed step for the same call, which a rerun has made again
	Uses      []int              `json:"uses,omitempty"`     // the numbers of steps whose results are among its arguments, at most 100
	Attempts  []shortAttempt     `json:"attempts"`           // the latest one last
	// Streams that it writes, by id: open, paused, or why they have ended.
	Streams map[string]string `json:"streams,omitempty"`
}

type shortAttempt struct {
	Number int `json:"number"`
	// Status is queued, running, completed, failed, cancelled or abandoned; or suspended or recurred, if another attempt continues the work.
	Status      string      `json:"status"`
	Node        string      `json:"node,omitempty"` // the name of the node that it was given to
	CreatedAt   int64       `json:"createdAt"`
	AssignedAt  int64       `json:"assignedAt,omitempty"` // when a node got it
	CompletedAt int64       `json:"completedAt,omitempty"`
	StartsAt    int64       `json:"startsAt,omitempty"`    // when its time comes, if it waits for that
	SilentSince *int64      `json:"silentSince,omitempty"` // since when its node is out of contact
	Error       *shortError `json:"error,omitempty"`
	Reason      string      `json:"reason,omitempty"`      // why no node can take it, or why it has no result
	Questions   []string    `json:"questions,omitempty"`   // ids of the open inputs that it has asked for
	By          string      `json:"by,omitempty"`          // who had the step run again
	FailedItems int         `json:"failedItems,omitempty"` // calls of a batch that have failed for good
	// Repair is what that person has changed.
	Repair *apitype.Repair `json:"repair,omitempty"`
	// Warnings say where a durable run may have repeated or dropped a call.
	Warnings []string `json:"warnings,omitempty"`
	// Answered are its questions that people have answered or dismissed.
	Answered []answeredInput `json:"answered,omitempty"`

	Assets map[string]apitype.AssetSummary `json:"assets,omitempty"` // the files that it has kept, by the id of the asset
}

type shortError struct {
	Type    string         `json:"type"`
	Message string         `json:"message"`         // its beginning
	Frame   *apitype.Frame `json:"frame,omitempty"` // where it was raised: the last line of the user's own code, if there is one
}

// steps answers with the steps of a run in short form, or streams them.
func (s *Server) steps(w http.ResponseWriter, r *http.Request) error {
	if wantsStream(r) {
		return s.streamRun(w, r, runForm{send: s.sendShort, childless: true, every: shortPause})
	}
	v, run, err := s.seenRun(w, r)
	if err != nil {
		return err
	}
	doc := stepsDoc{Index: v.Index(), Run: newRunFacts(v, run), Steps: map[string]shortStep{}}
	reasons := newReasons(v)
	for step := range v.Steps(run.ID) {
		if short := newShortStep(v, run, step, reasons); len(short.Attempts) > 0 {
			doc.Steps[strconv.Itoa(step.Number)] = short
		}
	}
	writeJSON(w, http.StatusOK, doc)
	return nil
}

// step answers with all that is known of one step.
func (s *Server) step(w http.ResponseWriter, r *http.Request) (*stepDoc, error) {
	v, run, err := s.seenRun(w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	id := state.StepID{Run: run.ID, Number: number}
	step := v.Step(id)
	if step == nil {
		return nil, notFound("step", r.PathValue("step"))
	}
	doc := newStepDoc(v, run, step, newReasons(v))
	if len(doc.Executions) == 0 {
		return nil, notFound("step", r.PathValue("step"))
	}
	define(s.Metrics.Definitions(r.Context(), run.ID), map[string]*stepDoc{id.String(): doc})
	return doc, nil
}

// seenRun reads the run of a request's path, also an archived one.
func (s *Server) seenRun(w http.ResponseWriter, r *http.Request) (*state.View, seenRun, error) {
	workspace, id := r.PathValue("workspace"), r.PathValue("run")
	reading, err := s.readRuns(w, r, workspace, id)
	if err != nil {
		return nil, seenRun{}, err
	}
	v, err := s.Archive.Beside(r.Context(), reading.View, id)
	if err != nil {
		return nil, seenRun{}, err
	}
	run, ok := seeRun(v, workspace, id)
	if !ok {
		return nil, seenRun{}, noRun(v, workspace, id)
	}
	return v, run, nil
}

// sendShort sends steps in short form, some at a time.
func (s *Server) sendShort(_ context.Context, out *events, v *state.View, run seenRun, steps []*state.Step, begins bool) error {
	reasons := newReasons(v)
	for {
		some := steps[:min(len(steps), shortSteps)]
		steps = steps[len(some):]
		event := stepsDoc{Index: v.Index(), Steps: make(map[string]shortStep, len(some)), More: len(steps) > 0}
		for _, step := range some {
			event.Steps[strconv.Itoa(step.Number)] = newShortStep(v, run, step, reasons)
		}
		if begins {
			event.Run, begins = newRunFacts(v, run), false
		}
		if err := out.send(event); err != nil || len(steps) == 0 {
			return err
		}
	}
}

func newRunFacts(v *state.View, run seenRun) *runFacts {
	doc := emptyRunDoc(v, run.Run)
	return &runFacts{doc.CreatedAt, doc.CreatedBy, doc.Schedule, doc.Labels, doc.Parent, doc.Requires, run.Durable || run.Memo, priorityOf(run.Run)}
}

// priorityOf is nil for the normal one.
func priorityOf(run *state.Run) *int {
	if run.Priority == 0 {
		return nil
	}
	n := run.Priority + state.NormalPriority
	return &n
}

// usesOf are the steps of its run whose results or streams a step was given.
func usesOf(s *state.Step) (uses []int) {
	add := func(id state.StepID) {
		if id.Run == s.Run && len(uses) < maxUses && !slices.Contains(uses, id.Number) {
			uses = append(uses, id.Number)
		}
	}
	for _, a := range s.Arguments {
		for _, ref := range a.References {
			if id, ok := state.ParseExecutionID(ref.ID); ok && ref.Kind == state.KindExecution {
				add(id.StepID())
			}
		}
		if !bytes.Contains(a.Data, []byte(`"stream"`)) { // which takes no time, unlike what follows
			continue
		}
		for _, found := range streamHandle.FindAllSubmatch(a.Data, maxUses) {
			if id, ok := state.ParseStreamID(string(found[1])); ok {
				add(id.StepID)
			}
		}
	}
	return uses
}

// streamHandle is a stream in the data of a value. No text within the data looks like one, because its quotes are escaped.
var streamHandle = regexp.MustCompile(`"type": ?"stream", ?"id": ?"([^"]+)"`)

func newShortStep(v *state.View, run seenRun, s *state.Step, why reasons) shortStep {
	doc := shortStep{Module: s.Module, Target: s.Target, Items: s.Items, Item: newBatchItem(s), Uses: usesOf(s), Attempts: []shortAttempt{}, Streams: map[string]string{}}
	if parent, ok := state.ParseExecutionID(s.Parent); ok {
		doc.Parent, doc.Replaces = parent.Step, replacedBy(v, s, parent)
	}
	if s.Items == 0 {
		doc.Arguments = preview.Label(s.Arguments)
	}
	var last *state.Execution
	for e := range v.Attempts(s.ID()) {
		if run.shows(e) {
			doc.Attempts = append(doc.Attempts, newShortAttempt(v, e, why))
			last = e
		}
	}
	for stream := range v.StreamsOf(s.ID()) {
		if run.showsStream(stream) {
			doc.Streams[stream.ID().String()] = streamState(stream)
		}
	}
	if s.Number == 1 && last != nil {
		doc.RerunAt, doc.RerunBy = archive.RerunAt(v, last), archive.RerunBy(v, last)
		doc.WaitedMs = archive.WaitedOf(v, run.Run, max(run.CreatedAt, doc.RerunAt), scheduler.Last(v, last.ID()))
	}
	return doc
}

// replacedBy returns the number of the latest earlier step that has failed for the same call, or 0.
func replacedBy(v *state.View, s *state.Step, parent state.ExecutionID) int {
	caller := v.Execution(parent)
	if s.MemoKey == "" || parent.Attempt == 1 || caller == nil {
		return 0
	}
	for e := range v.Failed(s.Run, caller.Workspace, s.MemoKey) {
		if e.Step < s.Number {
			return e.Step
		}
	}
	return 0
}

func newShortAttempt(v *state.View, e *state.Execution, why reasons) shortAttempt {
	doc := shortAttempt{Number: e.Attempt, FailedItems: e.FailedItems, Warnings: e.Warnings, CreatedAt: e.CreatedAt, AssignedAt: e.AssignedAt, CompletedAt: e.CompletedAt, StartsAt: startsAt(e), SilentSince: silentSince(v, e),
		Repair: newRepairDoc(e.Repair), Reason: why.of(e), Assets: assetsOf(v, e.ID()), By: archive.Creator(v, e.CreatedBy), Answered: answeredOf(v, e.ID())}
	if node := nodeName(v, e.Node); node != nil {
		doc.Node = *node
	}
	result := e.Result
	if result != nil && result.Link != "" {
		result = scheduler.Outcome(v, e.ID()) // nil while the execution goes on that it has the outcome of
	}
	switch {
	case e.Result == nil && e.Session == "":
		doc.Status = statusQueued
	case result == nil:
		doc.Status = statusRunning
	case result.Type == state.ResultSuspended, result.Type == state.ResultRecurred:
		doc.Status = result.Type.String()
	default:
		doc.Status = statusOf(result.Type.String())
		if doc.Reason = result.Reason; result.Type == state.ResultTimeout {
			doc.Reason = "it ran longer than its timeout allows"
		}
		doc.Error = newShortError(result.Error)
	}
	for in := range v.InputsOf(e.ID()) {
		if !ended(in) && scheduler.Awaited(v, in.ID()) {
			doc.Questions = append(doc.Questions, in.ID().String())
		}
	}
	return doc
}

func newShortError(e *state.Error) *shortError {
	if e == nil {
		return nil
	}
	doc := &shortError{Type: e.Type, Message: cut(e.Message)}
	frames := make([]apitype.Frame, len(e.Frames))
	for i, f := range e.Frames {
		frames[i] = apitype.Frame{File: f.File, Line: f.Line, Name: apitype.OrNil(f.Name), Code: apitype.OrNil(f.Code)}
	}
	if doc.Frame = apitype.Raised(frames); doc.Frame != nil && doc.Frame.Code != nil {
		*doc.Frame.Code = cut(*doc.Frame.Code)
	}
	return doc
}

// cut shortens a text to maxLine characters.
func cut(text string) string {
	n := 0
	for i := range text {
		if n++; n > maxLine {
			return text[:i] + "…"
		}
	}
	return text
}
