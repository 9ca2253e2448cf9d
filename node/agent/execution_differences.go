package agent

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/diff"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// sharedDifferenceID returns the ID that a conflict has in all runs that stop at the same difference.
// It returns "" if they cannot be told from others.
func (x *explainer) sharedDifferenceID(change string, c *replay.Conflict, recorded calls.Call) string {
	h := x.assign.History
	if h == nil || h.Workflow == "" || c.Kind == replay.RepeatsMovedDecision || c.EarlierOperation == nil && recorded.Module == "" {
		return ""
	}
	before, now, arguments := recorded.Module+":"+recorded.Target, "", []string(nil)
	if c.EarlierOperation != nil {
		before = operationName(*c.EarlierOperation)
	}
	if c.Call == nil {
		now = operationName(c.Operation.Operation)
	} else if now = c.Call.Module + ":" + c.Call.Target; recorded.Target == c.Call.Target || c.Earlier.Gone {
		arguments = x.differingArguments(recorded.Arguments, c.Call.Arguments)
	}
	cause, _, _ := strings.Cut(change, " (step ")
	return query.SharedDifferenceID(h.Workflow, x.assign.Module, x.assign.Target, cause, c.Kind, c.Caller, c.Remedy, c.Earlier.Failed, before, now, arguments)
}

// numbers matches the numbers and UUIDs in event keys, which vary between runs.
var numbers = regexp.MustCompile(`[0-9a-f-]*[0-9][0-9a-f-]*`)

var listIndexes = regexp.MustCompile(`\[\d+\]`)

func operationName(o calls.Operation) string {
	if o.Kind == calls.OperationAsk {
		return fmt.Sprint(o.Kind, " ", o.Subject)
	}
	return fmt.Sprint(o.Kind, " ", numbers.ReplaceAllString(o.Subject, "0"))
}

// differingArguments returns the positions and fields in which two calls differ, without their values.
func (x *explainer) differingArguments(recorded, actual []state.Value) (found []string) {
	ctx, cancel := context.WithTimeout(x.agentCtx, readTimeout)
	defer cancel()
	if len(recorded) != len(actual) {
		found = append(found, fmt.Sprintf("%d to %d", len(recorded), len(actual)))
	}
	for i := range min(len(recorded), len(actual)) {
		if argumentKey(recorded[i]) == argumentKey(actual[i]) {
			continue
		}
		found = append(found, fmt.Sprint(i))
		for _, f := range diff.Fields(recorded[i], actual[i], func(key string) (string, error) { return x.cfg.Values.Blobs.Path(ctx, key) }) {
			found = append(found, fmt.Sprint(i)+listIndexes.ReplaceAllString(f.Path, "[]"))
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// argumentKey returns a key that is equal for equal arguments.
func argumentKey(v state.Value) string {
	canonical, _ := state.SplitCanonical(v.Canonical)
	return cmp.Or(canonical, calls.CallKey(&calls.SubmitStep{Arguments: []state.Value{v}}))
}
