package calls

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CanonicalCallKey is like CallKey but uses the canonical keys of the arguments. It returns "" if
// they have none. The result never equals a CallKey.
func CanonicalCallKey(r *SubmitStep) string {
	if !slices.ContainsFunc(r.Arguments, query.HasCanonical) {
		return ""
	}
	return query.ArgumentsKey(r.Callee(), "", query.Params{All: true}, query.Canonical(r.Arguments, true))
}

// stepScope returns a scope that is shared by the attempts of one step within one recurrence.
func stepScope(e *state.Execution) string {
	return fmt.Sprintf("step %d %d", e.Step, e.RecurrenceStart)
}

// durableScope returns the scope of the aliases of an attempt's own calls in a durable run.
func durableScope(e *state.Execution) string { return "durable " + stepScope(e) }

// aliasContent returns the alias of a call without its ordinal.
func aliasContent(r *SubmitStep, scope string, arguments []state.Value) query.MatchKey {
	canonical := query.Canonical(arguments, true)
	return query.MatchKey(query.ArgumentsKey(r.calleeKey(), scope, query.Params{All: true}, canonical))
}

// resolveAlias takes a call's regular memo key and returns the key under which the call is looked
// up and stored, along with its alias. If an earlier step has the same alias, that step's key is
// returned.
func resolveAlias(d *core.Decision, run *state.Run, parent *state.Execution, r *SubmitStep, key query.MatchKey) (_, alias query.MatchKey) {
	if key == "" {
		return "", ""
	}
	isDurableKey := run.Durable && r.Memo == nil // the key is a durableKey
	arguments := r.Arguments
	if r.Memo != nil && !r.Memo.All {
		arguments = selectArguments(arguments, r.Memo.Indexes)
	}
	if !slices.ContainsFunc(arguments, query.HasCanonical) {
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
		scope = durableScope(parent)
		ordinal = r.CanonicalEqual
		arguments = keyStreamsByWriter(d, parent, arguments)
	case local:
		scope = stepScope(parent)
	}
	if usesFiles {
		scope += " " + d.HomeNode(parent)
	}
	content := aliasContent(r, scope, arguments)
	alias = content.Numbered(ordinal)
	if s := d.StepByAlias(run.ID, alias.String()); s != nil {
		return query.MatchKey(s.MemoKey), alias
	}
	if s := d.AliasedStep(run.ID, key.String()); s != nil && query.MatchKey(s.Alias).IsAliasOf(content) {
		// In an earlier attempt, this regular key belonged to a different call with equal
		// arguments.
		if usesFiles {
			return alias.OnNode(d.HomeNode(parent)), alias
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
func inputAlias(d *core.Decision, caller *state.Execution, r *SubmitInput) string {
	switch {
	case r.Alias == "" || !slices.ContainsFunc(r.Placeholders, func(p state.Placeholder) bool { return p.Value.Local }):
		return r.Alias
	case d.Run(caller.Run).Durable:
		return r.Alias + " " + stepScope(caller)
	}
	return ""
}
