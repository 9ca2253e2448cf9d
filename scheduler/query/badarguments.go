package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A child workflow or a waiting task gets a bad result as an argument, so no replay of its own would notice it.
// This file finds such steps, which stop when their version is rolled back (../RULES.md 24).

// BadArgumentsText is in the first line of the error of such a step, after its ID.
const BadArgumentsText = "was stopped, because its arguments may come from"

// largeCallerCalls is the number of calls from which a sweep remembers what it has found in them.
const largeCallerCalls = 100

// BadInputs finds the bad results from which the arguments of steps may have been computed.
type BadInputs struct {
	v *state.View
	// byCaller has the earliest bad result of each target.
	byCaller map[state.ExecutionID][]badInput
	known    []state.SweptCaller
	// LargeCallers has those that it has examined, for a later NewBadInputs.
	LargeCallers []state.SweptCaller
}

// badInput is a bad result within a call.
type badInput struct {
	BadResult
	call string
}

// NewBadInputs returns a BadInputs that misses the results which arrive after it, or after known was computed.
func NewBadInputs(v *state.View, known []state.SweptCaller) *BadInputs {
	return &BadInputs{v: v, byCaller: map[state.ExecutionID][]badInput{}, known: known}
}

// FirstBefore returns a bad result of another function that a caller of e had when it made its call, or nil.
// The callers include those in other runs.
func (b *BadInputs) FirstBefore(e *state.Execution) *BadResult {
	for s := b.v.Step(e.ID().StepID()); ; {
		caller := ParentOf(b.v, s.ID())
		if caller == nil {
			return nil
		}
		for _, result := range b.ResultsOf(caller) {
			if result.Target != s.Target && result.CompletedAt <= s.CreatedAt {
				return &result.BadResult
			}
		}
		s = b.v.Step(caller.ID().StepID())
	}
}

func (b *BadInputs) ResultsOf(caller *state.Execution) []badInput {
	results, isCached := b.byCaller[caller.ID()]
	if isCached {
		return results
	}
	f := NewBadResultFinder(b.v, caller)
	calls, isLarge := b.callsToVisit(caller)
	for _, call := range calls {
		start := len(f.Found)
		f.visit(call, false)
		for _, result := range f.Found[start:] {
			i := slices.IndexFunc(results, func(known badInput) bool { return known.Target == result.Target })
			if i < 0 {
				results = append(results, badInput{result, call.ID().String()})
			} else if result.CompletedAt < results[i].CompletedAt {
				results[i] = badInput{result, call.ID().String()}
			}
		}
	}
	if isLarge {
		swept := state.SweptCaller{Execution: caller.ID().String()}
		for _, result := range results {
			swept.BadCalls = append(swept.BadCalls, result.call)
		}
		b.LargeCallers = append(b.LargeCallers, swept)
	}
	b.byCaller[caller.ID()] = results
	return results
}

func (b *BadInputs) callsToVisit(caller *state.Execution) (calls []*state.Execution, isLarge bool) {
	i := slices.IndexFunc(b.known, func(c state.SweptCaller) bool { return c.Execution == caller.ID().String() })
	if i < 0 {
		calls = CallsOf(b.v, caller)
		return calls, len(calls) >= largeCallerCalls
	}
	for _, text := range b.known[i].BadCalls {
		id, _ := state.ParseExecutionID(text)
		if call := b.v.Execution(id); call != nil {
			calls = append(calls, call)
		}
	}
	return calls, true
}

// badArgumentsMark is part of the error of a step. Its callers may fail with the same text.
func badArgumentsMark(id state.StepID) string {
	return fmt.Sprintf("(step %s) %s", id, BadArgumentsText)
}

// HasStoppedAtArguments reports whether e itself has stopped at its arguments, and not with one of its calls.
func HasStoppedAtArguments(e *state.Execution) bool {
	if e.Result == nil || e.Result.Error == nil {
		return false
	}
	return strings.Contains(e.Result.Error.Message, badArgumentsMark(e.ID().StepID()))
}

// RollbackOfArguments returns the ID of the rollback because of which e has stopped at its arguments, or "".
func RollbackOfArguments(v *state.View, e *state.Execution) string {
	_, rollback := BadArgumentsStop(v, e, false)
	return rollback
}

// IsReplacedByCaller reports whether e has stopped at its arguments, and a user has decided to recompute them.
func IsReplacedByCaller(v *state.View, e *state.Execution) bool {
	_, recomputes := DecisionAbout(v, e.Run, RollbackOfArguments(v, e))
	return recomputes
}

// DescribeBadArguments returns the error of a step that has stopped. StopOf reads the last line.
func DescribeBadArguments(v *state.View, e *state.Execution, result *BadResult) string {
	id := result.Version.Rollback
	step := e.ID().StepID()
	continued := step.String()
	if e.Step > 1 && v.Run(e.Run).Durable && v.LatestAttempt(state.StepID{Run: e.Run, Number: 1}).Result == nil {
		continued = e.Run // its workflow will stop too
	}
	return strings.Join([]string{
		fmt.Sprintf("%s %s a result of version %d of %s, which was rolled back. "+
			"The code of %s (step %s) has changed since.",
			e.Target, badArgumentsMark(step), result.Version.Number, result.Deployment,
			result.Target, result.ID().StepID()),
		fmt.Sprintf("To continue with these arguments, run 'coflux runs rerun --reuse %s %s'.", id, continued),
		fmt.Sprintf("To recompute them, run 'coflux runs rerun --accept %s --repeat-steps %s'.", id, result.reader),
		DescribeBulkDecision(id),
	}, "\n")
}

// BadArgumentsStop returns the error with which a step has stopped at its arguments, or "". The sweep does not
// stop a workflow that has completed, or that is running and not durable. If its calls have stopped instead, the
// result is the error that it would have got.
func BadArgumentsStop(v *state.View, e *state.Execution, hasChoices bool) (message, rollback string) {
	if HasStoppedAtArguments(e) {
		return e.Result.Error.Message, StopOf(e.Result).Shared
	}
	if e.Result == nil || FirstRunID(v.Run(e.Run)) != "" {
		return "", ""
	}
	hasStoppedWithCall := !v.Run(e.Run).Durable && StopOf(e.Result).IsAtBadResult()
	if !hasStoppedWithCall && (!hasChoices || e.Result.Type != state.ResultValue) {
		return "", ""
	}
	result := NewBadInputs(v, nil).FirstBefore(e)
	if result == nil {
		return "", ""
	}
	return DescribeBadArguments(v, e, result), result.Version.Rollback
}
