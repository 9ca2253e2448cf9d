package query

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds what a run or a cached call has used (../periods/DESIGN.md).

const (
	// maxUses is the number of uses above which those of one target are merged.
	maxUses = 400
	// maxLineageSteps limits the steps that are read to find the uses of one execution.
	maxLineageSteps = 20_000
)

// ContentOf returns a hash of a value that is equal in all processes, and never 0. v may be nil.
func ContentOf(v *state.Value) uint64 {
	if v == nil {
		v = &state.Value{Data: []byte("null")}
	}
	h := xxhash.New()
	writeValue(h, &Canonical([]state.Value{*v}, false)[0])
	return h.Sum64() | 1
}

// Lineage describes the calls of a finished execution.
type Lineage struct {
	// Uses is sorted.
	Uses []state.Use
	// Content is a hash of the result and the uses, because a workflow that loads a table may return
	// the same for other data. It is 0 unless the execution has succeeded.
	Content uint64
	// Workflows names the called workflows, and Uncached the targets that a new run would call again.
	Workflows, Uncached []string
}

// LineageOf returns the lineage of an execution that has an outcome.
func LineageOf(v *state.View, e *state.Execution) Lineage {
	return newLineageWalk(v, map[state.StepID]bool{}).describe(e)
}

type lineageWalk struct {
	view                *state.View
	visited             map[state.StepID]bool
	contents            map[state.Use]uint64 // by the use without its content
	workflows, uncached map[string]bool
	// cachedDepth is the number of cached callers of the current call.
	cachedDepth int
}

func newLineageWalk(v *state.View, visited map[state.StepID]bool) *lineageWalk {
	return &lineageWalk{
		view: v, visited: visited,
		contents: map[state.Use]uint64{}, workflows: map[string]bool{}, uncached: map[string]bool{},
	}
}

func (w *lineageWalk) describe(e *state.Execution) Lineage {
	if run := w.view.Run(e.Run); e.Step == 1 && run != nil && run.Period != nil {
		w.addUses(run.Period.Upstream)
	}
	w.addContinuedRuns(e)
	w.addBody(e)
	lineage := Lineage{Workflows: slices.Sorted(maps.Keys(w.workflows)), Uncached: slices.Sorted(maps.Keys(w.uncached))}
	for use, content := range w.contents {
		use.Content = content
		lineage.Uses = append(lineage.Uses, use)
	}
	slices.SortFunc(lineage.Uses, compareUses)
	if result := w.outcome(e); result != nil && result.Type == state.ResultValue {
		lineage.Content = combinedContent(result.Value, lineage.Uses)
	}
	lineage.Uses = MergeUses(lineage.Uses)
	return lineage
}

// addContinuedRuns covers the runs before the last one, if e is the root of a run that has continued as new.
func (w *lineageWalk) addContinuedRuns(e *state.Execution) {
	if e.Step != 1 || !HasContinued(w.view, e.Run) {
		return
	}
	for earlier := range w.view.AttemptsBefore(e.ID()) {
		if earlier.Result != nil && earlier.Result.Type == state.ResultRecurred {
			w.addBody(earlier)
		}
	}
	for run := range w.view.CalledRuns(e.Run) {
		root := w.view.LatestAttempt(state.StepID{Run: run.ID, Number: 1})
		if FirstRunID(run) == e.Run && root != nil && len(w.visited) < maxLineageSteps {
			w.addBody(root)
		}
	}
}

// outcome is like Outcome, but e need not be stored yet.
func (w *lineageWalk) outcome(e *state.Execution) *state.Result {
	if e.Result == nil || e.Result.Link == "" {
		return e.Result
	}
	return Outcome(w.view, e.ID())
}

func compareUses(a, b state.Use) int {
	return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID))
}

// combinedContent ignores the IDs of the uses, which change with the code of cached calls.
func combinedContent(value *state.Value, uses []state.Use) uint64 {
	var sum uint64
	for _, use := range uses {
		sum += xxhash.Sum64(binary.BigEndian.AppendUint64(nil, use.Content^use.Target))
	}
	return (ContentOf(value) + sum) | 1
}

// MergeUses sorts uses, and replaces those of the most frequent targets with one each until they fit.
func MergeUses(uses []state.Use) []state.Use {
	for len(uses) > maxUses {
		counts := map[state.Use]int{}
		var largest state.Use
		for _, use := range uses {
			group := state.Use{Kind: use.Kind, Target: use.Target}
			counts[group]++
			if counts[group] > counts[largest] {
				largest = group
			}
		}
		if counts[largest] == 1 {
			break
		}
		uses = slices.DeleteFunc(
			uses,
			func(u state.Use) bool { return u.Kind == largest.Kind && u.Target == largest.Target },
		)
		uses = append(uses, largest)
	}
	slices.SortFunc(uses, compareUses)
	return slices.Clip(uses)
}

func (w *lineageWalk) addUses(uses []state.Use) {
	for _, use := range uses {
		w.add(use)
	}
}

func (w *lineageWalk) add(use state.Use) {
	content := use.Content
	use.Content = 0
	w.contents[use] = content
}

// addBody covers the calls behind the outcome of e, which another execution may have computed.
func (w *lineageWalk) addBody(e *state.Execution) {
	if e.Result != nil && e.Result.Link != "" {
		w.addLink(e)
		return
	}
	isBatch := w.view.Step(e.ID().StepID()).Items > 0
	for e != nil {
		for _, call := range CallsOf(w.view, e) {
			w.addCall(LastAttempt(w.view, call))
		}
		e = PredecessorOf(w.view, e)
		if e != nil && e.Result.Type.Failed() && !isBatch && !IsResumed(w.view, e) {
			break // its retry has made the calls again
		}
	}
}

func (w *lineageWalk) addLink(e *state.Execution) {
	id, _ := state.ParseExecutionID(e.Result.Link)
	if linked := w.view.Execution(id); linked != nil && w.view.Run(id.Run) != nil {
		if run := w.view.Run(id.Run); id.Step == 1 && run.Period != nil {
			w.addUses(run.Period.Upstream)
		}
		w.addBody(LastAttempt(w.view, linked))
	} else if entry := FindEntry(w.view, e, e.Result.Link); entry != nil && entry.Inputs != nil {
		w.addUses(entry.Inputs.Uses)
	}
}

func (w *lineageWalk) addCall(e *state.Execution) {
	id := e.ID().StepID()
	step := w.view.Step(id)
	if w.visited[id] || step == nil {
		return
	}
	name := e.Module + "/" + e.Target
	use := state.Use{Target: state.TargetHash(e.Module, e.Target)}
	if e.Type == state.TypeWorkflow {
		w.workflows[name] = true
	}
	isProtected := e.Type == state.TypeTask && UsesOnceKey(w.view, e)
	if step.Cache == nil && w.cachedDepth == 0 && !isProtected {
		w.uncached[name] = true
	}
	if len(w.visited) >= maxLineageSteps {
		if step.Cache != nil {
			w.add(use)
		}
		return
	}
	w.visited[id] = true
	if step.Cache != nil {
		use.ID = state.CallID(step.CacheKey)
		if result := Outcome(w.view, e.ID()); result != nil && result.Type == state.ResultValue {
			use.Content = ContentOf(result.Value)
		}
		w.add(use)
		w.addCachedPeriod(e, step)
		w.cachedDepth++
		w.addBody(e)
		w.cachedDepth--
	} else if !w.addChild(e, use) {
		w.addBody(e)
	}
}

func (w *lineageWalk) addCachedPeriod(e *state.Execution, step *state.Step) {
	if e.Type == state.TypeWorkflow {
		key := state.PeriodKey{Arguments: EncodeKeyArguments(KeyArguments(w.view, e.Workspace, step))}
		w.add(state.Use{Kind: state.UseCachedPeriod, Target: state.TargetHash(e.Module, e.Target), ID: key.ID()})
	}
}

// addChild covers the call of a workflow that has its own period, and reports whether e is one.
func (w *lineageWalk) addChild(e *state.Execution, use state.Use) bool {
	root := SpawnedRoot(w.view, e)
	if root == nil || w.view.Run(root.Run) == nil {
		return false
	}
	key := PeriodKeyOf(w.view, w.view.Run(root.Run))
	if key.IsZero() {
		return false
	}
	child := newLineageWalk(w.view, w.visited).describe(LastAttempt(w.view, root))
	use.Kind = state.UseChild
	use.ID = key.ID()
	use.Content = child.Content
	w.add(use)
	for _, name := range child.Uncached {
		if w.cachedDepth == 0 {
			w.uncached[name] = true
		}
	}
	return true
}

// ReplacementOf returns the refresh that has given a cached call other content than its user got, or
// nil. That user has run between two log times.
func ReplacementOf(v *state.View, workspace string, use state.Use, startedAt, endedAt int64) *state.Replacement {
	for w := range v.Lineage(workspace) {
		for r := range v.Replacements(w.ID, use) {
			if use.ID == 0 && r.ChangedAt > endedAt { // the user's own calls may be among the earlier ones
				return r
			}
			if use.Content != 0 && use.Content != r.Content && max(r.ChangedAt, r.RefreshedAt) >= startedAt {
				return r
			}
		}
		if r := v.Replacement(w.ID, state.PeriodRef{Target: use.Target}); r != nil && r.ChangedAt > endedAt {
			return r
		}
	}
	return nil
}

// HasChangedFor reports whether a period has had other content since a log time than a workflow has
// used. What that workflow's own later calls return does not count: they belong to other periods.
func HasChangedFor(p *state.Period, use state.Use, user uint64, since int64) bool {
	if p == nil || p.Change == nil || use.Content == 0 || p.Content == use.Content {
		return false
	}
	if use.Kind == state.UseChild && p.Change.Caller == user {
		return p.Change.OtherAt >= since
	}
	return p.Change.At >= since
}

// IsCalledHit reports whether e is the workflow of a called run, and has turned out to be a cache hit. That is
// no new success: most such calls get their hit without a run.
func IsCalledHit(v *state.View, e *state.Execution) bool {
	run := v.Run(e.Run)
	return e.Result.Type == state.ResultCached && run != nil && run.Parent != "" && FirstRunID(run) == ""
}
