package placement_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// waiters is a rig whose executions wait without a timeout.
type waiters struct {
	*rig.SimNode
	root  string
	waits map[string][]string
}

func (w *waiters) start(target string) string { return w.SubmitCalls(w.root, target, 1)[0] }

// await makes a call, and waits for it.
func (w *waiters) await(caller, target string) string {
	call := w.SubmitCalls(caller, target, 1)[0]
	w.waits[caller] = append(w.waits[caller], call)
	return call
}

func (w *waiters) failDeadlocked() (failed []string) {
	waits := func(_, execution string) []string { return w.waits[execution] }
	for _, request := range placement.FindDeadlocks(w.Store.View(), waits) {
		w.Commit(request)
		failure := w.Execution(request.Execution).Result.Error
		if failure.Type != placement.ErrorDeadlock || !strings.Contains(failure.Message, "'"+request.Limit+"'") {
			w.Errorf("the error is %+v", failure)
		}
		failed = append(failed, request.Execution)
	}
	return failed
}

func TestDeadlocks(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(w *waiters) (victims []string){
		"direct":         func(w *waiters) []string { return []string{w.await(w.start("lock"), "lock")} },
		"by argument":    func(w *waiters) []string { return []string{w.await(w.start("from"), "from")} },
		"through a task": func(w *waiters) []string { return []string{w.await(w.await(w.start("lock"), "plain"), "lock")} },
		"several calls": func(w *waiters) []string {
			holder := w.start("lock")
			return []string{w.await(holder, "lock"), w.await(holder, "lock")}
		},
		"all holders of a larger limit": func(w *waiters) []string {
			older := w.start("db")
			newer := w.start("db")
			w.await(older, "db")
			return []string{w.await(newer, "db")}
		},
		"two limits in opposite order": func(w *waiters) []string {
			from := w.start("from")
			to := w.start("to")
			w.await(from, "to")
			return []string{w.await(to, "from")}
		},
		"a bystander is spared": func(w *waiters) []string {
			holder := w.start("lock")
			w.await(w.start("from"), "lock")
			w.start("lock")
			return []string{w.await(holder, "lock")}
		},
		"the caller does not wait": func(w *waiters) []string {
			w.SubmitCalls(w.start("lock"), "lock", 1)
			return nil
		},
		"another holder can end": func(w *waiters) []string {
			w.start("db")
			w.await(w.start("db"), "db")
			return nil
		},
		"another call can end the wait": func(w *waiters) []string {
			holder := w.start("lock")
			w.await(holder, "lock")
			w.await(holder, "plain")
			return nil
		},
		"a user has lowered the limit": func(w *waiters) []string {
			w.Commit(&settings.SetLimit{Workspace: w.W, Name: "db", Most: 1})
			w.await(w.start("db"), "db")
			return nil
		},
		"a user has raised the limit": func(w *waiters) []string {
			w.Commit(&settings.SetLimit{Workspace: w.W, Name: "lock", Most: 2})
			w.start("lock")
			w.await(w.start("lock"), "lock")
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &waiters{SimNode: rig.NewSimNode(t), waits: map[string][]string{}}
			w.root = w.Start(nil)
			want := setUp(w)
			if got := w.failDeadlocked(); !slices.Equal(got, want) {
				t.Errorf("%q have failed, want %q", got, want)
			}
			if again := w.failDeadlocked(); len(again) > 0 {
				t.Errorf("%q have failed too", again)
			}
		})
	}
}

func TestDeadlockOfKeptLimit(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.OK(&executions.KeepLimits{Session: "S1", Execution: r.first, Keep: true})
		request := rig.Call("S1", r.first, 1)
		request.Arguments = rig.IntArgs(7)
		call := r.OK(request).ExecutionID
		suspend := rig.Suspend("S1", r.first)
		suspend.Handles = []state.Reference{{Kind: state.KindExecution, ID: call}}
		r.OK(suspend)
		r.exited[r.first] = true
		r.Step()
		found := placement.FindDeadlocks(r.Store.View(), func(_, _ string) []string { return nil })
		if len(found) != 1 || found[0].Execution != call || found[0].Limit != r.name {
			r.Errorf("found %+v, want %s", found, call)
		}
	})
}
