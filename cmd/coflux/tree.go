package main

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// treeLines draws a run: a line per step, children below their parent, and many equal ones as one line. Below the step that raised an error is the
// line of code that did. progress may be nil.
func treeLines(runID string, doc *client.Run, now time.Time, progress *bars) []line {
	t := &tree{runID: runID, doc: doc, now: now, progress: progress, seen: map[string]bool{}}
	t.step(runID+":1", 0)
	// Steps that no latest attempt points to (children of an earlier attempt) come behind.
	for _, id := range sortedSteps(doc) {
		t.step(id, 1)
	}
	return t.lines
}

type tree struct {
	runID    string
	doc      *client.Run
	now      time.Time
	progress *bars
	seen     map[string]bool
	lines    []line
}

func sortedSteps(doc *client.Run) []string {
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
		if t.raised(e) {
			t.source(e.Result, depth)
		}
		for _, asset := range slices.Sorted(maps.Keys(e.Assets)) {
			t.lines = append(t.lines, assetLine(asset, e.Assets[asset], depth+1))
		}
		t.handed(s, depth+1)
		t.children(e, depth+1)
	}
}

// assetLine names an asset that an execution has made.
func assetLine(id string, a client.AssetSummary, depth int) line {
	title := "(untitled)"
	if a.Name != nil && *a.Name != "" {
		title = quoted(*a.Name)
	}
	return line{{plain, strings.Repeat("  ", depth)}, {dim, "asset " + id + " "},
		{plain, fmt.Sprintf("%s (%s, %s)", title, filesText(a.TotalCount), sizeText(float64(a.TotalSize)))}}
}

// bullets are those of the states.
var bullets = map[string]span{
	"queued": {dim, "○ "}, "followed": {dim, "○ "}, "running": {cyan, "◐ "}, "done": {green, "● "}, "failed": {red, "✗ "},
}

// stateOf is queued, running, done, followed (by another attempt: suspended or recurred) or failed.
func stateOf(e *client.Execution) string {
	switch {
	case e == nil || e.Result == nil && e.AssignedAt == nil:
		return "queued"
	case e.Result == nil || e.Result.Open():
		return "running"
	case e.Result.Successor != nil:
		return "followed"
	case e.Result.OK():
		return "done"
	}
	return "failed"
}

func (t *tree) stepLine(s *client.Step, depth int) line {
	attempt, e := s.Latest()
	l := line{{plain, strings.Repeat("  ", depth)}, bullets[stateOf(e)],
		{dim, fmt.Sprintf("%d:%d ", s.StepNumber, attempt)}, {bold, s.Module + "/" + s.Target}}
	if s.Items > 0 {
		l = append(l, span{plain, timesOf([]*client.Step{s})})
	} else if len(s.Arguments) > 0 {
		l = append(l, span{plain, strings.TrimPrefix(callText(s), s.Target)})
	}
	if s.StepNumber == 1 {
		l = append(l, span{dim, " [" + t.runID + "]"})
	}
	l = append(l, t.facts(e, s.Suspended(attempt))...)
	if before := retriesNote(s, attempt); before != "" {
		l = append(l, span{dim, "  " + before})
	}
	l = append(l, failedItems(e)...)
	if repaired := latestRepair(s); repaired != "" {
		l = append(l, span{yellow, "  " + repaired})
	}
	if used := usedText(e); used != "" {
		l = append(l, span{dim, "  " + used})
	}
	return l
}

// facts are where a step ran, how long, and what became of it. suspended: it follows an attempt that was.
func (t *tree) facts(e *client.Execution, suspended bool) line {
	var l line
	if e != nil && e.Node != nil {
		l = append(l, span{cyan, "  " + *e.Node})
	}
	if d, ok := elapsed(e, t.now); ok {
		l = append(l, span{dim, "  " + shortDuration(d)})
	}
	note := annotation(e, t.now)
	if suspended && note == "Queued" {
		note = "suspended"
	}
	if note != "" {
		style := yellow
		if stateOf(e) == "failed" {
			style = red
		}
		l = append(l, span{style, "  " + note})
	}
	if e != nil && e.Result == nil {
		for _, b := range t.progress.of(e.ExecutionID) {
			l = append(l, span{cyan, "  " + b.text()})
		}
	}
	return l
}

// elapsed is the time since the execution was given to a node.
func elapsed(e *client.Execution, now time.Time) (time.Duration, bool) {
	if e == nil || e.AssignedAt == nil {
		return 0, false
	}
	end := now
	if e.CompletedAt != nil {
		end = time.UnixMilli(*e.CompletedAt)
	}
	return max(end.Sub(time.UnixMilli(*e.AssignedAt)), 0), true
}

// annotation is the state of an execution in words; none for one that returned.
func annotation(e *client.Execution, now time.Time) string {
	switch {
	case e != nil && e.Result == nil && e.AssignedAt == nil && e.ExecuteAfter != nil && *e.ExecuteAfter > now.UnixMilli():
		return "Due in " + shortDuration(time.UnixMilli(*e.ExecuteAfter).Sub(now))
	case stuck(e, now):
		return "Queued: " + e.Reason
	case e == nil || e.Result == nil && e.AssignedAt == nil:
		return "Queued"
	case e.Result == nil && e.SilentSince != nil:
		return outOfContact(*e.SilentSince)
	case e.Asks():
		return "Waits for an answer"
	case e.Result == nil:
		return "Running..."
	}
	return resultNote(e.Result)
}

// stuck says whether an execution, or the one that it waits for, has been queued for a while and no node can take it.
func stuck(e *client.Execution, now time.Time) bool {
	if e == nil || e.Reason == "" {
		return false
	}
	since := e.CreatedAt
	if e.ExecuteAfter != nil {
		since = max(since, *e.ExecuteAfter)
	}
	return now.Sub(time.UnixMilli(since)) >= queuePatience
}

func resultNote(r *client.Result) string {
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
		return strings.TrimSpace("[" + run + "] " + resultNote(r.Result))
	}
	return r.Type
}
