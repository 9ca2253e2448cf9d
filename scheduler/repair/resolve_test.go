package repair_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

// resolution returns the answer that a call has had a result, or no effect if result is "".
func resolution(r *rig.Rig, call, result string) *repair.ResolveOutcome {
	q := r.Repair(call, result)
	return &repair.ResolveOutcome{RequestID: q.RequestID, Workspace: q.Workspace, Step: q.Step, Result: q.Result}
}

func wireCall(r *rig.Rig, caller string, number int64, argument string) string {
	c := rig.Call("S1", caller, number)
	c.Once = true
	c.Arguments = []state.Value{{Data: []byte(argument)}}
	return r.OK(c).ExecutionID
}

func receiveFailure(r *rig.Rig, caller, call string) {
	r.OK(&calls.AddDependency{Session: "S1", Execution: caller, Requested: []string{call}})
}

// lostWire makes a call with restart=False whose process dies, and gives its failure to the caller.
func lostWire(r *rig.Rig, caller string) string {
	call := wireCall(r, caller, 1, "1")
	r.Now++
	r.OK(rig.ProcessDied("S1", call))
	receiveFailure(r, caller, call)
	return call
}

// payOtherwise makes a caller handle the failure of a call with a memoized one, and then fail.
func payOtherwise(r *rig.Rig, caller, call string) {
	receiveFailure(r, caller, call)
	if r.Store.View().Run(state.ExtractRunID(caller)).Durable {
		failure := state.Observation{ID: 1, Kind: state.ObservedFailure, Key: call, Call: "1", Request: 2}
		observed := &calls.Observed{Number: 2, List: []state.Observation{failure}}
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: caller, Observed: observed})
	}
	other := rig.RecordedCall(caller, 3, "2")
	other.Memo = &calls.Memo{Params: query.Params{All: true}}
	r.OK(rig.ReportValue("S1", r.OK(other).ExecutionID, "1"))
	r.FailAll(caller)
}

func TestResolutionChecksEveryCaller(t *testing.T) {
	t.Parallel()
	inChild := func(r *rig.Rig, parent string) (call, childCall string) {
		c := rig.RecordedCall(parent, 1, "1")
		c.Target = "flow"
		c.Type = state.TypeWorkflow
		childCall = r.OK(c).ExecutionID
		child := r.Execution(childCall).Result.Link
		call = lostWire(r, child)
		r.FailAll(child)
		return call, childCall
	}
	for name, fail := range map[string]func(r *rig.Rig) (root, call string){
		"parent has paid": func(r *rig.Rig) (string, string) {
			root := r.StartDurableRun()
			call, childCall := inChild(r, root)
			payOtherwise(r, root, childCall)
			return root, call
		},
		"strict parent has paid": func(r *rig.Rig) (string, string) {
			root := r.StartDurableRun()
			r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: root, Observed: &calls.Observed{Strict: new(true)}})
			call, childCall := inChild(r, root)
			payOtherwise(r, root, childCall)
			return root, call
		},
		"parent was lost": func(r *rig.Rig) (string, string) {
			root := r.StartRoot()
			call, _ := inChild(r, root)
			r.OK(rig.ProcessDied("S1", root))
			return root, call
		},
		"task has paid": func(r *rig.Rig) (string, string) {
			root := r.StartDurableRun()
			task := r.OK(rig.RecordedCall(root, 1, "0")).ExecutionID
			call := lostWire(r, task)
			payOtherwise(r, task, call)
			r.FailAll(root)
			return root, call
		},
		"plain workflow has paid for an earlier call": func(r *rig.Rig) (string, string) {
			root := r.StartRoot()
			earlier := lostWire(r, root)
			other := rig.Call("S1", root, 2)
			other.Memo = &calls.Memo{Params: query.Params{All: true}}
			r.OK(rig.ReportValue("S1", r.OK(other).ExecutionID, "1"))
			r.Now++
			call := wireCall(r, root, 3, "3")
			r.Now++
			r.OK(rig.ProcessDied("S1", call))
			r.FailAll(root)
			r.OK(resolution(r, earlier, ""))
			return root, call
		},
		"plain workflow has paid": func(r *rig.Rig) (string, string) {
			root := r.StartRoot()
			call := lostWire(r, root)
			payOtherwise(r, root, call)
			return root, call
		},
	} {
		for _, result := range []string{"", "7"} {
			t.Run(name+"/"+result, func(t *testing.T) {
				r := rig.New(t)
				root, call := fail(r)
				q := resolution(r, call, result)
				r.Refused(repair.CodeWouldRepeat, q)
				wantUnknownSteps(r, call)
				wantAttempts(r, root, 1)
				q.Repeat = true
				r.OK(q)
				wantAttempts(r, root, 2)
			})
		}
	}
}

func TestResolvedCallIsMadeOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, result, argument, want string }{
		{"no effect", "", "1", "none"},
		{"no effect, other argument", "", "2", "none"},
		{"happened", "7", "1", "value"},
		{"happened, other argument", "7", "2", "error"},
	} {
		for kind, start := range map[string]func(*rig.Rig) string{
			"plain":   (*rig.Rig).StartRoot,
			"durable": func(r *rig.Rig) string { return r.StartDurableRun() },
		} {
			t.Run(kind+"/"+c.name, func(t *testing.T) {
				r := rig.New(t)
				root := start(r)
				call := lostWire(r, root)
				r.FailAll(root)
				r.OK(resolution(r, call, c.result))
				if c.result == "" {
					wantAttempts(r, call, 1)
				}
				again := wireCall(r, rig.Next(root, 1), 1, c.argument)
				if got := r.Outcome(again); got != c.want {
					t.Fatalf("the outcome of the rerun's call is %s, want %s", got, c.want)
				}
				if c.want == "error" && query.CallerStop(r.Store.View(), r.Execution(again)) == "" {
					t.Error("the workflow can catch the error")
				}
				if c.want != "error" && r.Outcome(wireCall(r, rig.Next(root, 1), 2, "3")) != "none" {
					t.Error("a further call was not started")
				}
			})
		}
	}
}

func flowCall(r *rig.Rig, caller, argument string) string {
	c := rig.RecordedCall(caller, 1, argument)
	c.Target = "flow"
	c.Type = state.TypeWorkflow
	return r.OK(c).ExecutionID
}

// However the result arrives, and however deep the call is, other arguments do not repeat it.
func TestReportedEffectIsNotRepeated(t *testing.T) {
	t.Parallel()
	reports := map[string]func(r *rig.Rig, root, call string){
		"resolved": func(r *rig.Rig, _, call string) {
			q := resolution(r, call, "7")
			q.Repeat = true
			r.OK(q)
		},
		"made again": func(r *rig.Rig, _, call string) {
			q := resolution(r, call, "")
			q.Repeat = true
			r.OK(q)
		},
		"repaired": func(r *rig.Rig, _, call string) { r.OK(r.Repair(call, "7")) },
		"late": func(r *rig.Rig, root, call string) {
			deliverTwice(r, call)
			if call := r.Execution(call); call.Run != r.Execution(root).Run {
				r.OK(r.Repair(call.Run+":1:1", ""))
			} else {
				r.OK(r.Rerun(call.Run + ":1"))
			}
		},
	}
	starts := map[string]func(*rig.Rig) string{
		"plain":   (*rig.Rig).StartRoot,
		"durable": func(r *rig.Rig) string { return r.StartDurableRun() },
	}
	for how, report := range reports {
		for kind, start := range starts {
			for depth := range 3 {
				if how == "made again" && depth == 0 { // only the rerun makes the call
					continue
				}
				for _, argument := range []string{"1", "2"} {
					t.Run(fmt.Sprint(how, "/", kind, "/", depth, "/", argument), func(t *testing.T) {
						r := rig.New(t)
						roots := []string{start(r)}
						r.OK(membership.RaiseSchemaNow())
						for i := range depth {
							roots = append(roots, r.Execution(flowCall(r, roots[i], "1")).Result.Link)
						}
						call := wireCall(r, roots[depth], 1, "1")
						abandon(r, call)
						receiveFailure(r, roots[depth], call)
						for _, root := range slices.Backward(roots) {
							r.FailAll(root)
						}
						r.Now++
						report(r, roots[0], call)
						checkRepetition(r, rig.Next(roots[0], 1), depth, argument)
					})
				}
			}
		}
	}
}

// checkRepetition makes the first call of a rerun, which must get its earlier step or be stopped.
func checkRepetition(r *rig.Rig, rerun string, depth int, argument string) {
	r.Helper()
	var again *state.Execution
	if depth == 0 {
		again = r.Execution(wireCall(r, rerun, 1, argument))
	} else {
		again = r.Execution(flowCall(r, rerun, argument))
	}
	isStopped := again.Result != nil && query.CallerStop(r.Store.View(), again) != ""
	if isEqual := argument == "1"; isEqual != (again.Step == 2) || isEqual == isStopped {
		r.Errorf("the call has become %s, with the result %+v", again.ID(), again.Result)
	}
}

func TestUnseenCallIsRepeatedOnlyIfNoCallerHasFailed(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{"running": 2, "returned": 2, "failed": 1, "rerun": 1} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root := r.StartDurableRun()
			task := r.DurableCall(root, 1, "1", 0)
			call := r.DurableCall(task, 1, "2", 0)
			r.OK(r.Claim(call))
			r.OK(rig.Failed("S1", call, state.ResultTimeout))
			switch name {
			case "returned":
				r.OK(rig.ReportValue("S1", task, "1"))
			case "failed":
				r.FailAll(task)
				receiveFailure(r, root, task)
			case "rerun":
				r.FailAll(task)
				r.OK(r.Rerun(r.Execution(task).ID().StepID().String()))
			}
			r.OK(rig.ReportValue("S1", root, "1"))
			r.OK(resolution(r, call, ""))
			wantAttempts(r, call, want)
		})
	}
}

func TestResolutionStaysInItsWorkspace(t *testing.T) {
	t.Parallel()
	for result, want := range map[string]state.OnceStatus{"": state.OnceUndone, "7": state.OnceSucceeded} {
		r := rig.New(t)
		root := r.StartDurableRun()
		keyed := r.DurableCall(root, 2, "2", 0)
		r.OK(r.Claim(keyed))
		r.OK(rig.Failed("S1", keyed, state.ResultTimeout))
		wire := lostWire(r, root)
		derived := r.NewWorkspace("p", "dev", r.Workspace())
		for _, call := range []string{keyed, wire} {
			r.Now++
			q := r.Rerun(r.Execution(call).ID().StepID().String())
			q.Workspace = derived
			r.OK(q)
		}
		r.OK(resolution(r, keyed, result))
		r.Refused(core.CodeBadRequest, resolution(r, wire, result))
		wantAttempts(r, keyed, 2)
		wantAttempts(r, wire, 2)
		wantKey(r, want)
	}
}

func TestNoEffectIsStored(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := lostWire(r, root)
	outdated := resolution(r, call, "")
	outdated.At = r.Execution(call).CompletedAt - 1
	r.Refused(core.CodeBadRequest, outdated)
	r.OK(resolution(r, call, ""))
	r.FailAll(root)
	wantUnknownSteps(r)
	r.Refused(core.CodeBadRequest, resolution(r, call, "7"))
	r.OK(&repair.RetryRun{Workspace: r.Workspace(), Run: state.ExtractRunID(root), EndedBy: r.Now})
	if again := wireCall(r, rig.Next(root, 1), 1, "1"); r.Outcome(again) != "none" {
		t.Errorf("the call was not made again: %s", again)
	}
	lost := r.Execution(call)
	if failed := slices.Collect(r.Store.View().Failed(lost.Run, lost.Workspace, lost.MemoKey)); len(failed) != 1 {
		t.Errorf("the new call replaces %d failed ones, want 1", len(failed))
	}
}

func TestLateResultContradictsNoEffect(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	call := wireCall(r, root, 1, "1")
	abandon(r, call)
	receiveFailure(r, root, call)
	r.FailAll(root)
	r.OK(resolution(r, call, ""))
	deliverTwice(r, call)
	wantAttempts(r, call, 1)
	wantUnknownSteps(r, call)
}
