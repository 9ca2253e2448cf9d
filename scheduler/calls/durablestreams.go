package calls

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// keyStreamsByWriter returns arguments with each stream identified by the call that writes it. A
// reader's call therefore keeps its key after a lost stream has been rewritten.
func keyStreamsByWriter(d *core.Decision, parent *state.Execution, arguments []state.Value) []state.Value {
	if len(query.StreamsIn(arguments)) == 0 {
		return arguments
	}
	arguments = slices.Clone(arguments)
	for i := range arguments {
		arguments[i].Data = query.StreamRefPattern.ReplaceAllFunc(arguments[i].Data, func(match []byte) []byte {
			m := query.StreamRefPattern.FindSubmatch(match)
			id, _ := state.ParseStreamID(string(m[2]))
			s := d.Stream(id)
			if s == nil {
				return match
			}
			key := callMemoKey(d, id.StepID)
			if key == "" && id.StepID == parent.ID().StepID() {
				key = strconv.Itoa(id.Number)
			}
			if key == "" {
				return match
			}
			return slices.Concat(m[1], []byte(key+"_"+strconv.Itoa(s.Position)), []byte{'"'})
		})
	}
	return arguments
}

// callMemoKey returns the memo key of the call that created a step, or "" if it has none. The root
// of a called workflow has the key of its caller's step.
func callMemoKey(d *core.Decision, id state.StepID) string {
	step, run := d.Step(id), d.Run(id.Run)
	if step == nil || run == nil || step.MemoKey != "" || step.Parent != "" || run.Parent == "" {
		return cmp.Or(step, &state.Step{}).MemoKey
	}
	caller, _ := state.ParseExecutionID(run.Parent)
	return cmp.Or(d.Step(caller.StepID()), &state.Step{}).MemoKey
}

// readsSameStreams reports whether an execution's step was passed the same streams as those in
// arguments.
func readsSameStreams(d *core.Decision, e *state.Execution, arguments []state.Value) bool {
	ids := query.StreamsIn(arguments)
	return len(ids) == 0 || slices.Equal(ids, query.StreamsIn(d.Step(e.ID().StepID()).Arguments))
}

// mustRewriteStream reports whether a call must be repeated because it returned a stream that ended
// prematurely and not all of the stream's readers succeeded. e is the execution that the call first
// resolved to, and last is the execution that it finally resolved to. It returns false while the
// caller is only resuming, because the readers may still be running.
func mustRewriteStream(d *core.Decision, e, last, requester *state.Execution) bool {
	r := last.Result
	if r == nil {
		return false
	}
	lost, incompleteStreams := r.Lost() && last.Once, []string(nil)
	if r.Type == state.ResultValue && r.Value != nil {
		incompleteStreams = slices.DeleteFunc(query.StreamsIn([]state.Value{*r.Value}), func(name string) bool {
			id, _ := state.ParseStreamID(name)
			s := d.Stream(id)
			return s == nil || s.End == nil || s.End.Reason == query.StreamComplete
		})
	}
	if !lost && len(incompleteStreams) == 0 || d.Step(e.ID().StepID()).Once {
		return false
	}
	caller, _ := state.ParseExecutionID(d.Step(e.ID().StepID()).Parent)
	return caller.Attempt < d.ResumedFrom(requester).Attempt && (lost || hasUnreadStreams(d, e, incompleteStreams))
}

// hasUnreadStreams reports whether some reader of the streams has not returned a value, or there is
// no reader. It searches for readers among the steps that were called soon after e.
func hasUnreadStreams(d *core.Decision, e *state.Execution, streams []string) bool {
	hasReader := false
	for n := e.Step + 1; n <= e.Step+core.MaxCandidates; n++ {
		id := state.StepID{Run: e.Run, Number: n}
		s := d.Step(id)
		if s == nil {
			break
		}
		if !slices.ContainsFunc(query.StreamsIn(s.Arguments), func(name string) bool { return slices.Contains(streams, name) }) {
			continue
		}
		if o := query.Outcome(&d.View, d.LatestAttempt(id).ID()); o == nil || o.Type != state.ResultValue {
			return true
		}
		hasReader = true
	}
	return !hasReader
}

// inheritCheckpoints initializes a new step of a durable run with the checkpoints of the failed
// step that the same caller created for the same call.
func inheritCheckpoints(d *core.Decision, s *state.Step, workspace string) {
	var newest *state.Execution
	for w := range d.Lineage(workspace) {
		for e := range d.Failed(s.Run, w.ID, s.MemoKey) {
			if newest == nil || e.CreatedAt > newest.CreatedAt {
				newest = e
			}
			break
		}
	}
	if newest == nil {
		return
	}
	for _, c := range query.Checkpoints(&d.View, newest) {
		d.Put(&state.Checkpoint{Run: s.Run, Step: s.Number, Workspace: workspace, Name: c.Name, Value: c.Value})
	}
}
