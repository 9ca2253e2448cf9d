package runindex

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// IsBroken reports whether the code of a version is known to fail: an error has begun with it that the current
// code has not had, and it has broken a workflow. An error alone proves nothing, because good code has some too.
func (s *Snapshot) IsBroken(d *state.Deployment, version *state.DeployedVersion) bool {
	if isBroken, isKnown := s.brokenCode[version.Code]; isKnown {
		return isBroken
	}
	isBroken := false
	next := d.Current()
	for v := range s.View.Versions(d) {
		if !isBroken && v.Code == version.Code && query.BeganEndedError(s.View, d, v.Number) {
			isBroken = s.hasBrokenWorkflow(v, next.At)
		}
		next = v
	}
	if s.brokenCode == nil {
		s.brokenCode = map[string]bool{}
	}
	s.brokenCode[version.Code] = isBroken
	return isBroken
}

// hasBrokenWorkflow reports whether a workflow that works with other code has mostly failed between the deploy
// of a version and its end.
func (s *Snapshot) hasBrokenWorkflow(version *state.DeployedVersion, end int64) bool {
	inVersion := func(k *Kind) bool { return slices.Contains(version.Modules, k.Module) }
	isCurrentAt := func(at int64) bool { return version.At <= at && at < end }
	workflow := func(k *Kind) Series { return Series{Module: k.Module, Target: k.Target} }
	excessFailures := map[Series]int{}
	workedBefore := map[Series]bool{}
	workedSince := map[Series]bool{}
	for try, kind := range s.tries(inVersion) {
		switch {
		case try.Result.Failed() && isCurrentAt(try.EndedAt):
			excessFailures[workflow(kind)]++
		case try.Result != state.ResultValue:
		case try.EndedAt >= end:
			workedSince[workflow(kind)] = true
		case isCurrentAt(try.StartedAt):
			excessFailures[workflow(kind)]--
		default:
			workedBefore[workflow(kind)] = true
		}
	}
	retried := map[string]bool{}
	for attempts := range s.RetriedAttempts(inVersion, false) {
		if isCurrentAt(attempts.At) && !retried[attempts.RunID] {
			retried[attempts.RunID] = true
			excessFailures[workflow(attempts.Kind)]++
		}
	}
	for w, excess := range excessFailures {
		// Without a later success, a single failure is more likely an accident.
		if (excess > 0 && workedSince[w]) || (excess > 1 && workedBefore[w]) {
			return true
		}
	}
	return false
}
