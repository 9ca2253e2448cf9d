package core

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file records what cached calls have read. See "Cache inputs" in pyexec/DESIGN.md.

const (
	// maxCacheChecks and maxCacheVariables limit the inputs of one execution.
	maxCacheChecks    = 200
	maxCacheVariables = 200
	// maxInputSteps limits the steps whose inputs are added to those of a cached caller.
	maxInputSteps = 20_000
)

// RecordsInputs reports whether a cached result may depend on what e reads.
func RecordsInputs(e *state.Execution) bool { return e.CacheKey != "" || e.HasCachedCaller }

func (d *Decision) callerRecordsInputs(caller string) bool {
	id, ok := state.ParseExecutionID(caller)
	if !ok {
		return false
	}
	e := d.Execution(id)
	return e != nil && RecordsInputs(e)
}

// variablesDigest hashes the values that e gets for the named variables and secrets. A secret counts
// by its ciphertext, which reveals nothing without the mesh's key.
func variablesDigest(v *state.View, e *state.Execution, names []string) string {
	h := sha256.New()
	var env map[string]string
	if len(names) > 0 {
		env, _ = v.Env(e.Workspace, e.EnvRevision)
	}
	for _, name := range names {
		writeString(h, name)
		matches := []string{name}
		prefix, isPrefix := strings.CutSuffix(name, "*")
		if isPrefix {
			matches = slices.Sorted(maps.Keys(env))
		} else if secret := v.InheritedSecret(e.Workspace, name); secret != nil {
			writeString(h, string(secret.Sealed))
		}
		for _, match := range matches {
			if value, ok := env[match]; ok && strings.HasPrefix(match, prefix) {
				writeString(h, match+"="+value)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// withInputs returns a copy of e with the inputs that its process has reported, and, if it is cached,
// those of its calls.
func (d *Decision) withInputs(e *state.Execution, reported *state.CacheInputs) *state.Execution {
	if reported == nil || !RecordsInputs(e) {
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
	updated.Inputs = d.withUses(e, w.inputs())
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
	} else if entry := findEntry(w.view, e, e.Result.Link); entry != nil && entry.inputs != nil {
		w.add(entry.inputs)
	} else {
		w.addUnknown()
	}
}

// add covers the recorded inputs of a call.
func (w *inputWalk) add(inputs *state.CacheInputs) {
	if !w.digests[inputs.Digest] {
		w.digests[inputs.Digest] = true
		w.hasChanged = w.hasChanged || inputs.Digest != variablesDigest(w.view, w.root, inputs.Variables)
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
	inputs.Digest = variablesDigest(w.view, w.root, inputs.Variables)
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
