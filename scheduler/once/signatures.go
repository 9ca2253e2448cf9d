package once

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// matchesByName reports whether a call has the arguments with which a key was claimed for another
// signature. The hash of a key includes positions, so it is computed again with those of the step
// first, as _hash_arguments in pyexec/sdk/coflux/_once.py would have done.
func (r *ClaimOnce) matchesByName(e *state.Execution, k *state.OnceKey, first *state.Step) bool {
	if first == nil || !first.Signature.HasNames() || len(r.Digests) == 0 {
		return false
	}
	var parts []string
	unmatched := slices.Clone(r.Digests)
	for i, position := range first.Signature.Positions(r.Signature) {
		if position >= 0 && position < len(unmatched) && unmatched[position] != "" {
			parts = append(parts, strconv.Itoa(i)+" "+unmatched[position])
			unmatched[position] = ""
		}
	}
	hasOthers := slices.ContainsFunc(unmatched, func(digest string) bool { return digest != "" })
	return !hasOthers && r.hash(e, query.DeriveKey("arguments", strings.Join(parts, " "))) == k.Arguments
}

// argumentsOf returns the arguments of a step in the order of the function that claims the key.
func (r *ClaimOnce) argumentsOf(s *state.Step) []state.Value {
	arguments, _ := query.Rearrange(s.Arguments, s.Signature, r.Signature) // otherwise they are compared by position
	return arguments
}
