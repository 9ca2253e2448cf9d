package executions

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file records what cached calls have read. See "Cache inputs" in pyexec/DESIGN.md.

const (
	// maxCacheChecks and maxCacheVariables limit the inputs of one execution.
	maxCacheChecks    = 200
	maxCacheVariables = 200
	// maxInputSteps limits the steps whose inputs are added to those of a cached caller.
	maxInputSteps = 20_000
)

// withInputs returns a copy of e with the inputs that its process has reported, and, if it is cached,
// those of its calls.
func withInputs(d *core.Decision, e *state.Execution, reported *state.CacheInputs) *state.Execution {
	if reported == nil || !query.RecordsInputs(e) {
		return e
	}
	w := &inputWalk{
		view: &d.View, root: e, visited: map[state.StepID]bool{e.ID().StepID(): true},
		variables: map[string]bool{}, checks: map[state.CacheCheck]string{}, digests: map[string]bool{},
		code: state.DeployedCode(e.Code),
	}
	for _, name := range reported.Variables {
		w.variables[name] = true
		if secret := d.InheritedSecret(e.Workspace, name); secret != nil && secret.SetAt > e.AssignedAt {
			w.hasChanged = true
		}
	}
	for _, check := range reported.Checks {
		w.addCheck(check)
	}
	if e.CacheKey != "" {
		w.addCalls(e.ID().StepID())
	}
	updated := *e
	updated.Inputs = withUses(d, e, w.inputs())
	return &updated
}

// inputWalk collects the inputs of an execution and of its direct and indirect calls.
type inputWalk struct {
	view      *state.View
	root      *state.Execution
	visited   map[state.StepID]bool
	variables map[string]bool
	checks    map[state.CacheCheck]string // the digests, by check without its digest
	digests   map[string]bool             // the digests of variables that have been compared
	// code is as in state.CacheInputs.
	code                  string
	isPartial, hasChanged bool
}

func (w *inputWalk) addCheck(check state.CacheCheck) {
	digest := check.Digest
	check.Digest = ""
	if earlier, ok := w.checks[check]; digest == "" || (ok && earlier != digest) {
		w.hasChanged = true
	}
	w.checks[check] = digest
}

// addUnknown covers a call whose inputs were not recorded, or not yet.
func (w *inputWalk) addUnknown() {
	w.variables["*"] = true
	w.isPartial = true
}

// addCalls covers all attempts of the step, because a later one may reuse the calls of earlier ones.
func (w *inputWalk) addCalls(id state.StepID) {
	for e := range w.view.Attempts(id) {
		for child := range w.view.Children(e.ID()) {
			w.addStep(child.ID())
		}
		for hit := range w.view.Hits(e.ID()) {
			if reused, ok := state.ParseExecutionID(hit.Execution); ok {
				w.addStep(reused.StepID())
			}
		}
	}
}

func (w *inputWalk) addStep(id state.StepID) {
	if w.visited[id] {
		return
	}
	if len(w.visited) >= maxInputSteps {
		w.hasChanged = true
		return
	}
	w.visited[id] = true
	e := w.view.LatestAttempt(id)
	switch {
	case e == nil:
		w.addUnknown()
	case e.Result != nil && e.Result.Link != "":
		w.addLink(e)
	case e.Inputs != nil:
		w.add(e.Inputs)
		if e.CacheKey == "" {
			w.addCalls(id)
		}
	case e.Result != nil && e.Session == "": // it has never run, or its batch has the inputs
	default:
		w.addUnknown()
		w.addCalls(id)
	}
}

func (w *inputWalk) addLink(e *state.Execution) {
	id, _ := state.ParseExecutionID(e.Result.Link)
	if w.view.Execution(id) != nil {
		w.addStep(id.StepID())
	} else if entry := query.FindEntry(w.view, e, e.Result.Link); entry != nil && entry.Inputs != nil {
		w.add(entry.Inputs)
	} else {
		w.addUnknown()
	}
}

// add covers the recorded inputs of a call.
func (w *inputWalk) add(inputs *state.CacheInputs) {
	if !w.digests[inputs.Digest] {
		w.digests[inputs.Digest] = true
		w.hasChanged = w.hasChanged || inputs.Digest != query.VariablesDigest(w.view, w.root, inputs.Variables)
		for _, name := range inputs.Variables {
			w.variables[name] = true
		}
	}
	w.isPartial = w.isPartial || inputs.Partial
	for _, check := range inputs.Checks {
		if check.Kind == state.CheckProject && inputs.Code != w.code {
			w.code = ""
		}
		if check.Kind != state.CheckOwn {
			w.addCheck(check)
		}
	}
}

func (w *inputWalk) inputs() *state.CacheInputs {
	if len(w.checks) > maxCacheChecks && w.code != "" {
		maps.DeleteFunc(w.checks, func(c state.CacheCheck, _ string) bool { return c.Kind == state.CheckProject })
		w.isPartial = true
	}
	if len(w.variables) > maxCacheVariables {
		maps.DeleteFunc(w.variables, func(name string, _ bool) bool {
			return w.view.InheritedSecret(w.root.Workspace, name) == nil
		})
		w.variables["*"] = true
	}
	if w.hasChanged || len(w.checks) > maxCacheChecks {
		return &state.CacheInputs{}
	}
	inputs := &state.CacheInputs{Variables: slices.Sorted(maps.Keys(w.variables)), Code: w.code, Partial: w.isPartial}
	inputs.Digest = query.VariablesDigest(w.view, w.root, inputs.Variables)
	for check, digest := range w.checks {
		check.Digest = digest
		inputs.Checks = append(inputs.Checks, check)
		if check.Kind == state.CheckEnvironment {
			inputs.Session = w.root.Session
		}
	}
	slices.SortFunc(inputs.Checks, func(a, b state.CacheCheck) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Method, b.Method), cmp.Compare(a.Name, b.Name))
	})
	return inputs
}

// finishChecked ends an execution whose process has found the inputs of an entry unchanged.
func finishChecked(d *core.Decision, e *state.Execution, execution string) {
	entry := query.FindEntry(&d.View, e, execution)
	if entry == nil || !slices.Contains(e.Unchecked, execution) { // it was removed in the meantime
		next := d.AttemptAfterHit(e)
		d.End(e, &state.Result{Type: state.ResultSuspended, Retry: next.Attempt}, next, 0)
		return
	}
	released := d.ReleaseJoined(e, entry.Inputs)
	d.FinishHit(e, entry)
	d.RequeueJoined(released)
}

// withUses returns the inputs of a cached execution that has succeeded, with what it has used.
func withUses(d *core.Decision, e *state.Execution, inputs *state.CacheInputs) *state.CacheInputs {
	if e.CacheKey != "" {
		inputs.Uses = query.LineageOf(&d.View, e).Uses
	}
	return inputs
}
