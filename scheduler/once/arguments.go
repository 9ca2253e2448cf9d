package once

import (
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// hash returns the hash of the arguments that the record of the key stores.
func (r *ClaimOnce) hash(e *state.Execution, arguments string) string {
	return query.DeriveKey(e.Workspace+" "+r.Key, arguments)
}

// compareArguments refuses a call whose hash differs from that of a key, unless once_compare= has
// changed, and the arguments that it selects are equal.
func (r *ClaimOnce) compareArguments(d *core.Decision, e *state.Execution, k *state.OnceKey) error {
	if r.ComparesSome && r.hash(e, r.AllArguments) == k.Arguments {
		return nil
	}
	if err := d.RequireUnpacked(e.Workspace, k.Owner().Run); err != nil {
		return err
	}
	if r.matchesByName(e, k, d.Step(k.Owner().StepID())) {
		return nil
	}
	problem, example := "was first used with different arguments", ""
	// A repair replaces the arguments of a step, whether or not they have claimed the key since.
	if first := d.Step(k.Owner().StepID()); first != nil && !first.Edited && d.Run(first.Run).ValuesExpiredAt == 0 && len(r.Parameters) > 0 {
		names := r.differingParameters(r.argumentsOf(first), r.argumentsOf(d.Step(e.ID().StepID())))
		if len(names) == 0 && r.ComparesSome {
			return nil
		}
		if len(names) > 0 {
			problem += ": " + strings.Join(names, ", ")
			example = " If that difference does not matter, list the parameters that do in once_compare=."
		}
	}
	if k.Owner().Run == e.Run && !mayVaryByAttempt(d, e, k) {
		example += " To continue without this call, give it a result with 'coflux runs repair " + e.ID().StepID().String() + " --value VALUE'."
	}
	err := refuseOnce(d, k, CodeOnceRefused, problem)
	err.Hint = strings.TrimSpace(example + " " + err.Hint)
	return err
}

// mayVaryByAttempt reports whether the key was claimed by an earlier attempt of a caller that is not durable. The
// next one would pass other arguments again, and so not get a result that a user provides for e.
func mayVaryByAttempt(d *core.Decision, e *state.Execution, k *state.OnceKey) bool {
	first := d.Step(k.Owner().StepID())
	root := d.LatestAttempt(state.StepID{Run: e.Run, Number: 1})
	return !d.Run(e.Run).Durable && first != nil && first.CreatedAt < root.CreatedAt
}

// differingParameters returns the names of the compared parameters whose stored arguments differ.
func (r *ClaimOnce) differingParameters(first, second []state.Value) (names []string) {
	for i := range max(len(first), len(second)) {
		name := ""
		if i < len(r.Parameters) {
			name = r.Parameters[i]
		} else if !r.ComparesSome {
			name = "argument " + strconv.Itoa(i+1)
		}
		if name != "" && !isSameArgument(first, second, i) {
			names = append(names, name)
		}
	}
	return names
}

func isSameArgument(first, second []state.Value, i int) bool {
	if i < len(first) && i < len(second) && first[i].Canonical != "" && first[i].Canonical == second[i].Canonical {
		return true
	}
	position := query.Params{Indexes: []int{i}}
	return query.ArgumentsKey("", "", position, first) == query.ArgumentsKey("", "", position, second)
}
