// Package runview renders a run as a tree of steps, with folded calls and progress bars.
package runview

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// Tree renders a run with one line per step and children below their parent. Many calls of the same
// target are folded into one line. A step that raised an error is followed by the source line that
// raised it. progress may be nil.
func Tree(runID string, doc *client.Run, now time.Time, progress *Progress) []term.Line {
	t := &tree{runID: runID, doc: doc, now: now, progress: progress, seen: map[string]bool{}}
	t.step(runID+":1", 0)
	t.earlierCalls()
	return t.lines
}

// Subtree renders one step of a run and the steps below it.
func Subtree(runID, stepID string, doc *client.Run, now time.Time) []term.Line {
	t := &tree{runID: runID, doc: doc, now: now, seen: map[string]bool{}}
	t.step(stepID, 0)
	return t.lines
}

type tree struct {
	runID    string
	doc      *client.Run
	now      time.Time
	progress *Progress
	seen     map[string]bool
	lines    []term.Line
}

// SortedSteps returns the IDs of the steps of a run, ordered by step number.
func SortedSteps(doc *client.Run) []string {
	ids := make([]string, 0, len(doc.Steps))
	for id := range doc.Steps {
		ids = append(ids, id)
	}
	sort.Slice(ids, func(i, j int) bool { return doc.Steps[ids[i]].StepNumber < doc.Steps[ids[j]].StepNumber })
	return ids
}

func (t *tree) step(id string, depth int) {
	s := t.doc.Steps[id]
	if s == nil || t.seen[id] {
		return
	}
	t.seen[id] = true
	t.lines = append(t.lines, t.stepLine(s, depth))
	if _, e := s.Latest(); e != nil {
		if t.raisedOwnError(e) {
			t.source(e.Result, depth)
		}
		for _, asset := range slices.Sorted(maps.Keys(e.Assets)) {
			t.lines = append(t.lines, assetLine(asset, e.Assets[asset], depth+1))
		}
		t.details(s, depth+1)
		t.children(e, depth+1)
	}
}

// assetLine renders an asset created by an execution.
func assetLine(id string, a client.AssetSummary, depth int) term.Line {
	title := "(untitled)"
	if a.Name != nil && *a.Name != "" {
		title = render.Quoted(*a.Name)
	}
	return term.Line{term.Plain(strings.Repeat("  ", depth)), term.Dim("asset " + id + " "),
		term.Plain(fmt.Sprintf("%s (%s, %s)", title, human.Count(a.TotalCount, "file"), bytesize.Format(float64(a.TotalSize))))}
}

// bullets maps each state to its bullet.
var bullets = map[string]term.Span{
	"queued": term.Dim("○ "), "continued": term.Dim("○ "), "running": term.Cyan("◐ "), "done": term.Green("● "), "failed": term.Red("✗ "),
}

// State returns the state of an execution: queued, running, done, continued (in another attempt,
// because it suspended or recurred) or failed.
func State(e *client.Execution) string {
	switch {
	case isQueued(e):
		return "queued"
	case e.Result == nil || e.Result.Open():
		return "running"
	case e.Result.Successor != nil:
		return "continued"
	case e.Result.OK():
		return "done"
	}
	return "failed"
}

func isQueued(e *client.Execution) bool {
	return e == nil || (e.Result == nil && e.AssignedAt == nil && !e.Released)
}

func (t *tree) stepLine(s *client.Step, depth int) term.Line {
	attempt, e := s.Latest()
	l := term.Line{term.Plain(strings.Repeat("  ", depth)), bullets[State(e)],
		term.Dim(fmt.Sprintf("%d:%d ", s.StepNumber, attempt)), term.Bold(s.Module + "/" + s.Target)}
	if s.Items > 0 {
		l = append(l, term.Plain(callCount([]*client.Step{s})))
	} else if len(s.Arguments) > 0 {
		l = append(l, term.Plain(strings.TrimPrefix(CallText(s), s.Target)))
	}
	if s.StepNumber == 1 {
		l = append(l, term.Dim(" ["+t.runID+"]"))
	}
	l = append(l, t.statusSpans(sinceFirstStart(s), s.Suspended(attempt), eventNote(s))...)
	if retries := RetriesNote(s, attempt); retries != "" {
		l = append(l, term.Dim("  "+retries))
	}
	l = append(l, failedItems(e)...)
	if repairNote := latestRepair(s); repairNote != "" {
		l = append(l, term.Yellow("  "+repairNote))
	}
	if e != nil && e.Inline {
		l = append(l, term.Dim("  inline"))
	}
	if usage := UsageText(e); usage != "" {
		l = append(l, term.Dim("  "+usage))
	}
	return l
}

// sinceFirstStart returns the latest attempt of a step. For a workflow that has resumed, it returns
// a copy with the start time of the attempt that was suspended first.
func sinceFirstStart(s *client.Step) *client.Execution {
	attempt, e := s.Latest()
	if s.StepNumber != 1 || e == nil || e.AssignedAt == nil && e.Result == nil {
		return e
	}
	whole := *e
	for ; attempt > 1; attempt-- {
		earlier := s.Executions[strconv.Itoa(attempt-1)]
		if earlier == nil || earlier.Result == nil || earlier.Result.Type != client.ResultSuspended {
			break
		}
		whole.AssignedAt = earlier.AssignedAt
	}
	return &whole
}

// statusSpans renders where an execution ran, how long it took and its status. suspended is set if
// the previous attempt was suspended. waitNote, if not empty, describes the events that it waits
// for.
func (t *tree) statusSpans(e *client.Execution, suspended bool, waitNote string) term.Line {
	var l term.Line
	if e != nil && e.Node != nil {
		l = append(l, term.Cyan("  "+*e.Node))
	}
	if d, ok := Elapsed(e, t.now); ok {
		l = append(l, term.Dim("  "+human.FormatElapsed(d)))
	}
	note := Annotation(e, t.now)
	if suspended && note == "Queued" {
		note = "suspended"
	}
	if waitNote != "" && (note == "Running..." || note == "suspended") {
		note = waitNote
	}
	if note == "Running..." && e.Released {
		note = "Waiting, without a process"
	}
	if note != "" {
		style := term.StyleYellow
		if State(e) == "failed" {
			style = term.StyleRed
		}
		l = append(l, term.Span{Style: style, Text: "  " + note})
	}
	if e != nil && e.Result == nil {
		for _, b := range t.progress.bars(e.ExecutionID) {
			l = append(l, term.Cyan("  "+b.text()))
		}
	}
	return l
}

// eventNote describes the events that a step is waiting for. It returns "" if there are none.
func eventNote(s *client.Step) string {
	var keys []string
	for _, wait := range s.Events {
		if wait.Status == "waiting" {
			keys = append(keys, wait.Key)
		}
	}
	switch len(keys) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("Waiting for the event %q", keys[0])
	}
	return fmt.Sprintf("Waiting for the event %q and %d more", keys[0], len(keys)-1)
}

// Elapsed returns the time since the execution was assigned to a node.
func Elapsed(e *client.Execution, now time.Time) (time.Duration, bool) {
	if e == nil || e.AssignedAt == nil {
		return 0, false
	}
	end := now
	if e.CompletedAt != nil {
		end = time.UnixMilli(*e.CompletedAt)
	}
	return max(end.Sub(time.UnixMilli(*e.AssignedAt)), 0), true
}

// Annotation describes the state of an execution. It returns "" for an execution that returned a
// value.
func Annotation(e *client.Execution, now time.Time) string {
	switch {
	case e != nil && e.Result == nil && e.AssignedAt == nil && e.ExecuteAfter != nil && *e.ExecuteAfter > now.UnixMilli():
		return "Due in " + human.FormatElapsed(time.UnixMilli(*e.ExecuteAfter).Sub(now))
	case Stuck(e, now):
		return "Queued: " + e.Reason
	case e != nil && e.CleanupDeadline != 0 && e.SilentSince == nil:
		return "Cleaning up..."
	case isQueued(e):
		return "Queued"
	case e.Result == nil && e.SilentSince != nil:
		return OutOfContact(*e.SilentSince)
	case e.Asks():
		return "Waiting for an answer"
	case e.Result == nil:
		return "Running..."
	case e.CachedFrom != nil:
		return cacheOrigin(e.CachedFrom)
	}
	return ResultNote(e.Result)
}

// Stuck reports whether an execution, or one that it is waiting for, has been queued for a while
// and no node can run it.
func Stuck(e *client.Execution, now time.Time) bool {
	if e == nil || e.Reason == "" {
		return false
	}
	since := e.CreatedAt
	if e.ExecuteAfter != nil {
		since = max(since, *e.ExecuteAfter)
	}
	return now.Sub(time.UnixMilli(since)) >= StuckAfter
}

// ResultNote returns a short description of a result. It returns "" for a value.
func ResultNote(r *client.Result) string {
	switch r.Type {
	case client.ResultValue:
		return ""
	case client.ResultError:
		if r.Error == nil {
			return "error"
		}
		line, _, _ := strings.Cut(r.Error.Text(), "\n")
		return line
	case client.ResultCached:
		return "(cached)"
	case client.ResultCancelled:
		if HasExpired(r) {
			return "(expired)"
		}
		return "(cancelled)"
	case client.ResultAbandoned:
		return "(abandoned)"
	case client.ResultSpawned:
		if r.Execution == nil {
			return "spawned"
		}
		run, _, _ := strings.Cut(r.Execution.ExecutionID, ":")
		if r.Result == nil {
			return "[" + run + "] Running..."
		}
		return strings.TrimSpace("[" + run + "] " + ResultNote(r.Result))
	}
	return r.Type
}

// StuckAfter is how long a step must be queued before it is reported as having no node to run on.
// The delay allows for a node that is just starting.
const StuckAfter = 3 * time.Second

// Failure returns the result of a step that has failed permanently, or nil for any other step.
func Failure(s *client.Step) *client.Result {
	_, x := s.Latest()
	if x == nil {
		return nil
	}
	r := x.Result
	for r != nil && r.Execution != nil {
		r = r.Result
	}
	if r == nil || r.Open() || r.OK() {
		return nil
	}
	return r
}
