package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxListedOldResults is the number of functions that one sentence of OldResults.String names.
const maxListedOldResults = 10

// OldResults collects the results of earlier versions that reruns would reuse. A key names a function and its
// version, and its value reports that the result is bad.
type OldResults map[string]bool

// Add includes the results that a replay of e's step would get.
func (o OldResults) Add(v *state.View, e *state.Execution) {
	walkReplay(v, e.ID().StepID(), map[state.StepID]bool{}, func(_, call *state.Execution) {
		last := Last(v, call.ID())
		if last == nil || last.Result == nil || last.Result.Type != state.ResultValue {
			return
		}
		if last.Repair != nil && last.Repair.ResultProvided {
			return
		}
		deployment, version := ExecutedVersion(v, last)
		if version == nil || version.Code == deployment.Current().Code {
			return
		}
		name := fmt.Sprintf("%s (version %d of %s)", last.Target, version.Number, deployment.Name)
		bad := BadResultsIn(v, call, e)
		if _, rolledBack := v.BadVersionOf(last); rolledBack == nil && len(bad) == 0 {
			o[name] = false
		} else if slices.ContainsFunc(bad, func(r BadResult) bool { return !r.Recomputes }) {
			o[name] = true
		}
	})
}

// String describes the results for a confirmation. It is "" if there are none.
func (o OldResults) String() string {
	var sentences []string
	if kept := o.list(false); kept != "" {
		sentences = append(sentences,
			"A retry keeps these results of earlier code, even if the current code would compute others: "+kept+".",
			"To recompute one, run its step again before the retry. To recompute them in all runs, "+
				"roll back to a version before theirs, and deploy the current code again.")
	}
	if bad := o.list(true); bad != "" {
		sentences = append(sentences,
			"A retry stops at these results of code that was rolled back, until you recompute or keep them: "+bad+".")
	}
	return strings.Join(sentences, " ")
}

func (o OldResults) list(isBad bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(o)), func(name string) bool { return o[name] != isBad })
	if more := len(names) - maxListedOldResults; more > 0 {
		names = append(names[:maxListedOldResults], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
