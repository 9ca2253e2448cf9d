package archive

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// span is a time, milliseconds.
type span struct{ from, to int64 }

// WaitedOf is for how many milliseconds nothing of a run was done since its start, or since its workflow was run again: its time had not come, no node
// took it, or it waited for a person. Of a run that goes on, it is the time before its workflow began.
func WaitedOf(v *state.View, run *state.Run, start int64, last *state.Execution) int64 {
	var root []span
	simple := run.Inputs == 0
	for e := range v.Attempts(state.StepID{Run: run.ID, Number: 1}) {
		if e.AssignedAt >= start && e.AssignedAt > 0 && e.Workspace == run.Workspace {
			root = append(root, span{e.AssignedAt, e.CompletedAt})
			simple = simple && (e.Result == nil || e.Result.Type != state.ResultSuspended)
		}
	}
	switch {
	case len(root) == 0:
		return 0
	case last == nil || last.Result == nil:
		return root[0].from - start
	case !simple: // other steps may have gone on while the workflow itself was suspended, or waited for a person
		root = busy(v, run, start, last.CompletedAt)
	}
	return last.CompletedAt - start - together(root, start, last.CompletedAt)
}

// busy are the times in which steps of a run worked. One that calls others or asks a person does not while a question is open.
func busy(v *state.View, run *state.Run, start, end int64) (out []span) {
	var open []span
	for in := range v.RunInputs(run.ID) {
		until := end
		if in.Response != nil {
			until = in.Response.CreatedAt
		}
		open = append(open, span{in.CreatedAt, until})
	}
	open = joined(open)
	for e := range v.RunExecutions(run.ID, 0) {
		work := span{e.AssignedAt, end}
		if last := scheduler.Last(v, e.ID()); e.Result != nil {
			if work.to = e.CompletedAt; e.Result.Link != "" && last != nil { // it became a run of its own
				work = span{e.CreatedAt, cmp.Or(last.CompletedAt, end)}
			}
		}
		if work.from == 0 || work.to <= start {
			continue
		}
		if waits(v, e.ID()) {
			first, _ := slices.BinarySearchFunc(open, work.from+1, func(q span, at int64) int { return cmp.Compare(q.to, at) })
			for _, q := range open[first:] {
				if q.from >= work.to {
					break
				}
				out = append(out, span{work.from, q.from})
				work.from = q.to
			}
		}
		out = append(out, work)
	}
	return out
}

// joined gives the same times in order, without those that overlap: a run may have thousands of questions, and as many steps that ask them.
func joined(spans []span) (out []span) {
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

// waits tells whether an execution has called others, or has asked a person.
func waits(v *state.View, e state.ExecutionID) bool {
	for range v.Children(e) {
		return true
	}
	for range v.InputsOf(e) {
		return true
	}
	return false
}

// together is how much of a time the spans cover.
func together(spans []span, from, to int64) (sum int64) {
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
