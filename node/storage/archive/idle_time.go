package archive

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// span is a time interval in milliseconds.
type span struct{ from, to int64 }

// IdleTime returns how many milliseconds a run was idle since it started or its workflow was rerun:
// it was not due yet, no node accepted it, or it waited for user input. For a run in progress, it
// returns the time before its workflow started.
func IdleTime(v *state.View, run *state.Run, start int64, last *state.Execution) int64 {
	var busy []span
	neverWaited := run.Inputs == 0
	for e := range v.Attempts(state.StepID{Run: run.ID, Number: 1}) {
		if e.AssignedAt >= start && e.AssignedAt > 0 && e.Workspace == run.Workspace {
			busy = append(busy, span{e.AssignedAt, e.CompletedAt})
			neverWaited = neverWaited && (e.Result == nil || e.Result.Type != state.ResultSuspended)
		}
	}
	switch {
	case len(busy) == 0:
		return 0
	case last == nil || last.Result == nil:
		return busy[0].from - start
	case !neverWaited: // other steps may have run while the workflow itself was suspended or waited for user input
		busy = busySpans(v, run, start, last.CompletedAt)
	}
	return last.CompletedAt - start - coveredTime(busy, start, last.CompletedAt)
}

// busySpans returns the intervals in which steps of a run were active. A step that calls other
// tasks or requests user input does not count as active while an input request is open.
func busySpans(v *state.View, run *state.Run, start, end int64) (out []span) {
	var openInputs []span
	for in := range v.RunInputs(run.ID) {
		until := end
		if in.Response != nil {
			until = in.Response.CreatedAt
		}
		openInputs = append(openInputs, span{in.CreatedAt, until})
	}
	openInputs = mergeSpans(openInputs)
	for e := range v.RunExecutions(run.ID, 0) {
		work := span{e.AssignedAt, end}
		if e.Resumption != nil { // a release does not change how a wait is counted
			work.from = e.CreatedAt
		}
		if last := query.Last(v, e.ID()); e.Result != nil {
			if work.to = e.CompletedAt; e.Result.Link != "" && last != nil { // the call spawned a separate run
				work = span{e.CreatedAt, cmp.Or(last.CompletedAt, end)}
			}
		}
		if work.from == 0 || work.to <= start {
			continue
		}
		if e.Resumption != nil || mayWait(v, e.ID()) {
			first, _ := slices.BinarySearchFunc(openInputs, work.from+1, func(q span, at int64) int { return cmp.Compare(q.to, at) })
			for _, input := range openInputs[first:] {
				if input.from >= work.to {
					break
				}
				out = append(out, span{work.from, input.from})
				work.from = input.to
			}
		}
		out = append(out, work)
	}
	return out
}

// mergeSpans sorts spans and merges those that overlap. A run may have thousands of input requests,
// and just as many steps that create them.
func mergeSpans(spans []span) (out []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range spans {
		if n := len(out); n > 0 && s.from <= out[n-1].to {
			out[n-1].to = max(out[n-1].to, s.to)
		} else {
			out = append(out, s)
		}
	}
	return out
}

// mayWait reports whether an execution has called other tasks or requested user input.
func mayWait(v *state.View, e state.ExecutionID) bool {
	for range v.Children(e) {
		return true
	}
	for range v.InputsByExecution(e) {
		return true
	}
	return false
}

// coveredTime returns how much of the interval [from, to] the spans cover.
func coveredTime(spans []span, from, to int64) (sum int64) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range spans {
		if s.from = max(s.from, from); s.to > s.from {
			s.to = min(s.to, to)
			sum += max(s.to-s.from, 0)
			from = max(from, s.to)
		}
	}
	return sum
}
