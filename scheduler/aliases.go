package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A value may have two keys. The regular key can differ between processes, but every version
// computes it. The canonical key is stable, but older agents do not send it and older leaders
// ignore it. Steps and inputs are therefore stored under their regular keys, which every version
// can look up, and the canonical key is an alias.

func hasCanonical(v state.Value) bool { return v.Canonical != "" }

// canonical returns the values in a form that argumentsKey identifies by their canonical keys.
// Local keys are used only if local is set.
func canonical(values []state.Value, local bool) []state.Value {
	if !slices.ContainsFunc(values, hasCanonical) {
		return values
	}
	values = slices.Clone(values)
	for i, v := range values {
		if hasCanonical(v) && (local || !v.Local) {
			key, _ := state.SplitCanonical(v.Canonical)
			values[i] = state.Value{Key: "canonical " + key}
		}
	}
	return values
}

// canonicalForCache is like canonical, but the keys also cover the new fields of migrated objects,
// and optionally the names of positional fields.
func canonicalForCache(values []state.Value, withNames bool) []state.Value {
	out := canonical(values, false)
	for i, v := range values {
		_, fields := state.SplitCanonical(v.Canonical)
		if fields != "" && !v.Local && (withNames || strings.HasPrefix(fields, state.MigratedPrefix)) {
			out[i].Key += " " + fields
		}
	}
	return out
}

// CanonicalCallKey is like CallKey but uses the canonical keys of the arguments. It returns "" if
// they have none. The result never equals a CallKey.
func CanonicalCallKey(r *SubmitStep) string {
	if !slices.ContainsFunc(r.Arguments, hasCanonical) {
		return ""
	}
	return argumentsKey(r.Module+":"+r.Target, "", Params{All: true}, canonical(r.Arguments, true))
}

// stepScope returns a scope that is shared by the attempts of one step within one recurrence.
func stepScope(e *state.Execution) string {
	return fmt.Sprintf("step %d %d", e.Step, e.RecurrenceStart)
}

// resolveAlias takes a call's regular memo key and returns the key under which the call is looked
// up and stored, along with its alias. If an earlier step has the same alias, that step's key is
// returned.
func (d *decision) resolveAlias(run *state.Run, parent *state.Execution, r *SubmitStep, key matchKey) (_, alias matchKey) {
	if key == "" {
		return "", ""
	}
	isDurableKey := run.Durable && r.Memo == nil // the key is a durableKey
	arguments := r.Arguments
	if r.Memo != nil && !r.Memo.All {
		arguments = selectArguments(arguments, r.Memo.Indexes)
	}
	if !slices.ContainsFunc(arguments, hasCanonical) {
		return key, ""
	}
	// A call with same_node=True works on the caller's files, and a new attempt has new
	// directories.
	usesFiles := r.usesCallerFiles()
	local := slices.ContainsFunc(arguments, func(v state.Value) bool { return v.Local })
	if local && (!run.Durable || usesFiles) {
		return key, ""
	}
	scope, ordinal := "", 0
	switch {
	case isDurableKey:
		scope, ordinal, arguments = "durable "+stepScope(parent), r.CanonicalEqual, d.keyStreamsByWriter(parent, arguments)
	case local:
		scope = stepScope(parent)
	}
	if usesFiles {
		scope += " " + d.homeNode(parent)
	}
	content := matchKey(argumentsKey(r.calleeKey(), scope, Params{All: true}, canonical(arguments, true)))
	alias = content.numbered(ordinal)
	if s := d.StepByAlias(run.ID, alias.String()); s != nil {
		return matchKey(s.MemoKey), alias
	}
	if s := d.AliasedStep(run.ID, key.String()); s != nil && matchKey(s.Alias).isAliasOf(content) {
		// In an earlier attempt, this regular key belonged to a different call with equal
		// arguments.
		if usesFiles {
			return alias.onNode(d.homeNode(parent)), alias
		}
		return alias, alias
	}
	return key, alias
}

// selectArguments returns the arguments at the indexes, with a marker for each absent argument.
func selectArguments(arguments []state.Value, indexes []int) []state.Value {
	out := make([]state.Value, len(indexes))
	for n, i := range indexes {
		out[n].Key = "absent"
		if i < len(arguments) {
			out[n] = arguments[i]
		}
	}
	return out
}

// inputAlias returns the alias of a question, or "" if it has none.
func (d *decision) inputAlias(caller *state.Execution, r *SubmitInput) string {
	switch {
	case r.Alias == "" || !slices.ContainsFunc(r.Placeholders, func(p state.Placeholder) bool { return p.Value.Local }):
		return r.Alias
	case d.Run(caller.Run).Durable:
		return r.Alias + " " + stepScope(caller)
	}
	return ""
}
