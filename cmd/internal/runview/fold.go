package runview

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// foldThreshold is the minimum number of sibling steps with the same target that are folded into
// one line. The web UI does the same.
const foldThreshold = 4

// children draws the steps that an execution called. Many calls of the same target are folded into
// one line.
func (t *tree) children(e *client.Execution, depth int) {
	byTarget, counted := map[string][]*client.Step{}, map[string]bool{}
	for _, c := range e.Children {
		if s := t.doc.Steps[c.StepID]; s != nil && !counted[c.StepID] && !t.seen[c.StepID] {
			counted[c.StepID] = true
			byTarget[s.Module+"/"+s.Target] = append(byTarget[s.Module+"/"+s.Target], s)
		}
	}
	for _, c := range e.Children {
		s := t.doc.Steps[c.StepID]
		if s == nil || t.seen[c.StepID] {
			continue
		}
		name := s.Module + "/" + s.Target
		if len(byTarget[name]) < foldThreshold {
			t.step(c.StepID, depth)
			continue
		}
		t.fold(name, byTarget[name], depth, "")
		for _, c := range e.Children {
			if s := t.doc.Steps[c.StepID]; s != nil && s.Module+"/"+s.Target == name {
				t.hide(c.StepID)
			}
		}
	}
}

// earlierCalls draws the steps that are not reachable from a latest attempt. Many calls of the same
// target by one attempt are folded into one line.
func (t *tree) earlierCalls() {
	type key struct{ caller, name string }
	keyOf := func(s *client.Step) key {
		return key{*cmp.Or(s.ParentID, new("")), s.Module + "/" + s.Target}
	}
	ids := SortedSteps(t.doc)
	groups := map[key][]string{}
	for _, id := range ids {
		if k := keyOf(t.doc.Steps[id]); !t.seen[id] {
			groups[k] = append(groups[k], id)
		}
	}
	for _, id := range ids {
		k := keyOf(t.doc.Steps[id])
		if t.seen[id] || len(groups[k]) < foldThreshold {
			t.step(id, 1)
			continue
		}
		var steps []*client.Step
		for _, sibling := range groups[k] {
			steps = append(steps, t.doc.Steps[sibling])
			t.hide(sibling)
		}
		t.fold(k.name, steps, 1, " from an earlier attempt")
	}
}

// hide marks a step and its descendants as drawn.
func (t *tree) hide(id string) {
	s := t.doc.Steps[id]
	if s == nil || t.seen[id] {
		return
	}
	t.seen[id] = true
	if _, e := s.Latest(); e != nil {
		for _, c := range e.Children {
			t.hide(c.StepID)
		}
	}
}

// fold draws steps with the same target as one line, with their most frequent failure. note follows
// the number of calls.
func (t *tree) fold(name string, steps []*client.Step, depth int, note string) {
	f := t.summarize(steps)
	l := term.Line{term.Plain(strings.Repeat("  ", depth)), bullets[f.state()], term.Bold(name), term.Plain(callCount(steps) + note)}
	if !f.start.IsZero() {
		l = append(l, term.Dim("  "+human.FormatElapsed(f.end.Sub(f.start))))
	}
	if text := f.text(); text != "" {
		l = append(l, term.Dim("  "+text))
	}
	var mostFrequent []*client.Result
	for _, failure := range slices.Sorted(maps.Keys(f.failures)) {
		if len(f.failures[failure]) > len(mostFrequent) {
			mostFrequent = f.failures[failure]
		}
	}
	if len(mostFrequent) > 0 {
		l = append(l, term.Red("  "+ResultNote(mostFrequent[0])))
	} else if f.states["failed"] > 0 { // the failed items have no steps
		l = append(l, term.Red("  see the log"))
	}
	if usage := UsageText(f.attempts...); usage != "" {
		l = append(l, term.Dim("  "+usage))
	}
	t.lines = append(t.lines, l)
	for _, s := range steps {
		if repairNote := latestRepair(s); repairNote != "" {
			t.lines = append(t.lines, term.Line{term.Plain(fmt.Sprintf("%s  %d %s", strings.Repeat("  ", depth), s.StepNumber, CallText(s))), term.Yellow("  " + repairNote)})
		}
	}
	if len(mostFrequent) == 0 {
		return
	}
	t.source(mostFrequent[0], depth)
	var calls []string
	for _, s := range steps {
		if _, e := s.Latest(); State(e) == "failed" && s.Items == 0 {
			calls = append(calls, fmt.Sprintf("%d %s", s.StepNumber, CallText(s)))
		}
	}
	calls = calls[:min(len(calls), maxListedCalls)]
	if rest := f.states["failed"] - len(calls); rest > 0 && len(calls) > 0 {
		calls = append(calls, fmt.Sprintf("and %d more", rest))
	}
	if len(calls) > 0 {
		t.lines = append(t.lines, term.Line{term.Plain(strings.Repeat("  ", depth) + "  "), term.Dim("failed: "), term.Plain(strings.Join(calls, ", "))})
	}
}

// failedItems returns a note with the number of calls that failed within a batch. Such a batch
// still counts as done.
func failedItems(e *client.Execution) term.Line {
	if e == nil || e.FailedItems == 0 {
		return nil
	}
	return term.Line{term.Red("  " + human.Count(e.FailedItems, "item") + " failed in this batch, see the log")}
}

// maxListedCalls is the maximum number of failed calls listed on a line, and argumentWidth is the
// maximum number of characters shown per argument.
const maxListedCalls, argumentWidth = 5, 40

// CallText formats a step as a function call, omitting arguments that were not passed.
func CallText(s *client.Step) string {
	var args []string
	for _, v := range s.Arguments {
		text := "…"
		if v.Type != "blob" {
			r := &render.Renderer{References: v.References, DisplayOnly: true}
			if rendered, err := r.Render(v.Data); err == nil {
				text = truncate.Middle(human.OneLine(rendered), argumentWidth)
			}
		}
		args = append(args, text)
	}
	for len(args) > 0 && args[len(args)-1] == `"(default)"` {
		args = args[:len(args)-1]
	}
	return s.Target + "(" + strings.Join(args, ", ") + ")"
}

// callCount formats the number of calls that the steps make, and also the number of steps if some
// make several calls.
func callCount(steps []*client.Step) string {
	calls := 0
	for _, n := range countStates(steps) {
		calls += n
	}
	if calls == len(steps) || len(steps) == 1 {
		return fmt.Sprintf(" × %d", calls)
	}
	return fmt.Sprintf(" × %d in %d steps", calls, len(steps))
}

// foldSummary summarizes the steps that are folded into one line.
type foldSummary struct {
	states     map[string]int // the number of calls in each state
	retried    int
	start, end time.Time                   // first start and last end; zero if no step has started
	failures   map[string][]*client.Result // keyed by ResultNote
	attempts   []*client.Execution         // the latest attempt of each step
}

// countStates returns the number of calls in each state, as the web UI does. A batch makes one call
// for each item. An item may also have steps of its own, in which case the latest step determines
// its state.
func countStates(steps []*client.Step) map[string]int {
	items := map[int]map[int]*client.Step{} // by batch and index
	for _, s := range steps {
		if s.Item == nil {
			continue
		}
		if items[s.Item.Batch] == nil {
			items[s.Item.Batch] = map[int]*client.Step{}
		}
		if other := items[s.Item.Batch][s.Item.Index]; other == nil || other.StepNumber < s.StepNumber {
			items[s.Item.Batch][s.Item.Index] = s
		}
	}
	states := map[string]int{}
	for _, s := range steps {
		_, e := s.Latest()
		if s.Item != nil {
			if items[s.Item.Batch][s.Item.Index] == s {
				states[State(e)]++
			}
			continue
		}
		itemSteps, failed := len(items[s.StepNumber]), 0
		if e != nil {
			failed = max(0, e.FailedItems-itemSteps)
		}
		states["failed"] += failed
		states[State(e)] += max(0, max(s.Items, 1)-itemSteps-failed)
	}
	return states
}

func (t *tree) summarize(steps []*client.Step) foldSummary {
	f := foldSummary{states: countStates(steps), failures: map[string][]*client.Result{}}
	for _, s := range steps {
		attempt, e := s.Latest()
		state := State(e)
		f.attempts = append(f.attempts, e)
		if s.Failed(attempt) != nil || s.Item != nil && s.Item.Retried {
			f.retried++
		}
		if state == "failed" {
			f.failures[ResultNote(e.Result)] = append(f.failures[ResultNote(e.Result)], e.Result)
		}
		elapsed, started := Elapsed(e, t.now)
		if !started {
			continue
		}
		from := time.UnixMilli(*e.AssignedAt)
		if f.start.IsZero() || from.Before(f.start) {
			f.start = from
		}
		if to := from.Add(elapsed); to.After(f.end) {
			f.end = to
		}
	}
	return f
}

// state returns the combined state of the steps. They count as in progress while any step is in
// progress.
func (f foldSummary) state() string {
	for _, state := range []string{"running", "queued", "continued", "failed"} {
		if f.states[state] > 0 {
			return state
		}
	}
	return "done"
}

// text formats the number of calls in each state, unless all are done.
func (f foldSummary) text() string {
	var parts []string
	for _, c := range []struct{ state, label string }{{"done", "done"}, {"running", "running"}, {"queued", "queued"}, {"continued", "suspended"}, {"failed", "failed"}} {
		if n := f.states[c.state]; n > 0 && f.state() != "done" {
			parts = append(parts, fmt.Sprintf("%d %s", n, c.label))
		}
	}
	if f.retried > 0 {
		parts = append(parts, fmt.Sprintf("%d retried", f.retried))
	}
	return strings.Join(parts, ", ")
}

// source draws the line of code that raised an error, if it is known.
func (t *tree) source(r *client.Result, depth int) {
	if r.Error == nil {
		return
	}
	f := client.Raised(r.Error.Frames)
	if f == nil {
		return
	}
	file := path.Base(f.File)
	if dir := path.Base(path.Dir(f.File)); dir != "." && dir != "/" {
		file = dir + "/" + file
	}
	l := term.Line{term.Plain(strings.Repeat("  ", depth) + "  "), term.Dim(fmt.Sprintf("%s:%d", file, f.Line))}
	if f.Code != nil && *f.Code != "" {
		l = append(l, term.Plain("  "+strings.TrimSpace(*f.Code)))
	}
	t.lines = append(t.lines, l)
}

// raisedOwnError reports whether an execution raised its own error, rather than failing because a
// step that it called failed.
func (t *tree) raisedOwnError(e *client.Execution) bool {
	if State(e) != "failed" || e.Result.Error == nil {
		return false
	}
	return !slices.ContainsFunc(e.Children, func(c client.Child) bool {
		s := t.doc.Steps[c.StepID]
		if s == nil {
			return false
		}
		_, child := s.Latest()
		return State(child) == "failed"
	})
}

// namesWorker reports whether the reason for an abandoned attempt is the end of a worker or its job.
func namesWorker(reason string) bool {
	return strings.HasPrefix(strings.TrimPrefix(reason, "the job of "), "worker ")
}

// RetriesNote describes how many failed attempts preceded an attempt, and why the last one failed.
// It returns "" if there were none.
func RetriesNote(s *client.Step, attempt int) string {
	previous := s.Failed(attempt)
	if e := s.Executions[strconv.Itoa(attempt)]; previous == nil || e != nil && e.Repair != nil {
		return ""
	}
	last, failed := cmp.Or(ResultNote(previous), previous.Type), 1
	onlyStopped := namesWorker(previous.Reason)
	for n := attempt - 1; n > 1 && s.Failed(n) != nil; n-- {
		failed++
		onlyStopped = onlyStopped && namesWorker(s.Failed(n).Reason)
	}
	switch previous.Type {
	case client.ResultAbandoned:
		isInline := strings.HasPrefix(previous.Reason, "its caller")
		last = "a node failure"
		if isInline || namesWorker(previous.Reason) { // such as its time limit
			last = previous.Reason
		}
	case client.ResultTimeout:
		last = "a timeout"
	}
	if failed == 1 {
		return "after " + last
	}
	if onlyStopped {
		return fmt.Sprintf("after %d interruptions, most recently: %s", failed, last)
	}
	return fmt.Sprintf("after %d failures, most recently: %s", failed, last)
}

// HasExpired reports whether a cancelled run did not start in time.
func HasExpired(r *client.Result) bool { return strings.HasPrefix(r.Reason, "it expired") }
