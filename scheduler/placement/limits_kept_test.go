package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// accountLimits are the two kinds of limits, which wait in different queues.
var accountLimits = map[string]state.DeclaredLimit{
	"account":   {Name: "account", Max: 1},
	"account:7": {Name: "account:{id}", Max: 1, Params: []state.LimitParam{{Index: 0}}},
}

// withdrawals is a rig with two durable runs that need the same limit of 1. The first has started.
type withdrawals struct {
	*rig.Rig
	w, name       string
	limit         state.DeclaredLimit
	first, second string
	exited        map[string]bool // executions whose process has exited
}

func forEachLimit(t *testing.T, test func(*withdrawals), options ...func(*core.SubmitRun)) {
	for name, limit := range accountLimits {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &withdrawals{Rig: rig.New(t), name: name, limit: limit, exited: map[string]bool{}}
			r.w = r.Workspace()
			r.Soft.Holds = func(_, execution string) bool { return !r.exited[execution] }
			r.open("S1", "flow", "task")
			r.first = r.submit("flow", options...)
			r.Now++
			r.second = r.submit("flow")
			r.Now++
			r.wantStarted(r.first)
			test(r)
		})
	}
}

// open opens a session that serves the targets. All of them need the limit.
func (r *withdrawals) open(session string, targets ...string) {
	r.Helper()
	open := &sessions.OpenSession{Session: session, Project: "p", Workspace: "w", Node: "node-" + session, NodeName: session, Boot: "1", Slots: 4, Schema: 4}
	serves := map[state.Class]bool{}
	for _, name := range targets {
		target := state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeWorkflow, Limits: []state.DeclaredLimit{r.limit}}
		if name == "task" {
			target.Type = state.TypeTask
		}
		open.Targets, serves[target.Class(r.w)] = append(open.Targets, target), true
	}
	r.Soft.Sessions[session] = query.SoftSession{Serves: serves}
	r.OK(open)
}

func (r *withdrawals) lose(session string) {
	delete(r.Soft.Sessions, session)
	r.OK(&sessions.LoseSession{Session: session, Reason: "lost"})
	r.Drain()
}

func (r *withdrawals) submit(target string, options ...func(*core.SubmitRun)) string {
	r.Helper()
	request := rig.SubmitRun(r.w, r.Now)
	request.Target, request.Durable, request.Arguments = target, true, rig.IntArgs(7)
	for _, option := range options {
		option(request)
	}
	return r.OK(request).ExecutionID
}

func (r *withdrawals) latest(id string) *state.Execution {
	return r.Store.View().LatestAttempt(r.Execution(id).ID().StepID())
}

// end decides a request that ends an execution, and lets its process exit.
func (r *withdrawals) end(id string, request core.Request) {
	r.Helper()
	r.Accepted(request)
	r.exited[id] = true
	r.Drain()
}

// wantStarted checks which of the two runs have a process.
func (r *withdrawals) wantStarted(want ...string) {
	r.Helper()
	var got []string
	for _, id := range []string{r.first, r.second} {
		if e := r.latest(id); e.Session != "" && e.Result == nil {
			got = append(got, id)
		}
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		r.Fatalf("%v are running, want %v; the first run is %s", got, want, r.first)
	}
}

// wantWarning checks that the step has exactly one warning, which contains want, or none if it is "".
func (r *withdrawals) wantWarning(id, want string) {
	r.Helper()
	var got []string
	for e := range r.Store.View().Attempts(r.Execution(id).ID().StepID()) {
		got = append(got, e.Warnings...)
	}
	if len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
		r.Errorf("the warnings are %q, want %q", got, want)
	}
}

func (r *withdrawals) wantNothingKept() {
	r.Helper()
	for k := range r.Store.View().KeptLimits(r.w) {
		r.Errorf("%s is still kept for %s", k.Name, k.Execution)
	}
}

func (r *withdrawals) wantCause(id, want string) why.Cause {
	r.Helper()
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(id).ID(), r.Now)
	if len(causes) != 1 || !strings.Contains(causes[0].Reason, want) {
		r.Fatalf("the causes are %+v, want %q", causes, want)
	}
	return causes[0]
}

func (r *withdrawals) keep(id string, keep bool) {
	r.OK(&executions.KeepLimits{Session: r.Execution(id).Session, Execution: id, Keep: keep})
}

func (r *withdrawals) sleep(id string) {
	r.end(id, &executions.Suspend{Session: r.Execution(id).Session, Execution: id, Delay: 1000, Replays: true})
}

func reportError(id string, crashed bool) core.Request {
	return &executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E", Crashed: crashed}}}
}

func TestLimitsBetweenAttempts(t *testing.T) {
	t.Parallel()
	const kept, released, warned = "kept", "released", "warned"
	retries := func(backoff int64) func(*core.SubmitRun) {
		return func(r *core.SubmitRun) {
			r.Retries = &state.Retries{Limit: new(1), BackoffMin: backoff, BackoffMax: backoff}
		}
	}
	suspend := func(s executions.Suspend) func(*withdrawals) core.Request {
		return func(r *withdrawals) core.Request {
			request := s
			request.Session, request.Execution = "S1", r.first
			return &request
		}
	}
	fail := func(r *withdrawals) core.Request { return reportError(r.first, false) }
	for name, c := range map[string]struct {
		option func(*core.SubmitRun)
		end    func(*withdrawals) core.Request
		want   [3]string // without keep_limits, with True, and with False
	}{
		"crash":              {nil, func(r *withdrawals) core.Request { return reportError(r.first, true) }, [3]string{kept, kept, kept}},
		"lease expiry":       {nil, func(r *withdrawals) core.Request { return &sessions.EndLease{Session: "S1", Execution: r.first} }, [3]string{kept, kept, kept}},
		"drain":              {nil, suspend(executions.Suspend{Replays: true}), [3]string{kept, kept, kept}},
		"immediate retry":    {retries(0), fail, [3]string{kept, kept, kept}},
		"rerun":              {nil, func(r *withdrawals) core.Request { return r.Rerun(r.Execution(r.first).ID().StepID().String()) }, [3]string{kept, kept, kept}},
		"sleep":              {nil, suspend(executions.Suspend{Replays: true, Delay: 1000}), [3]string{warned, kept, released}},
		"release-waiting":    {nil, suspend(executions.Suspend{Release: &executions.Release{}, Delay: 1000}), [3]string{kept, kept, released}},
		"suspend()":          {nil, suspend(executions.Suspend{}), [3]string{warned, kept, released}},
		"retry with backoff": {retries(1000), fail, [3]string{warned, kept, released}},
		"not durable":        {func(r *core.SubmitRun) { r.Durable = false }, suspend(executions.Suspend{Delay: 1000}), [3]string{released, kept, released}},
		"failure":            {nil, fail, [3]string{released, released, released}},
		"cancellation":       {nil, func(r *withdrawals) core.Request { return r.Cancel(r.first) }, [3]string{released, released, released}},
		"recurrence": {func(r *core.SubmitRun) { r.Recurrent = true }, func(r *withdrawals) core.Request { return rig.ReportValue("S1", r.first, "null") },
			[3]string{released, released, released}},
	} {
		for i, option := range []string{"default", "True", "False"} {
			t.Run(name+"/"+option, func(t *testing.T) {
				t.Parallel()
				var options []func(*core.SubmitRun)
				if c.option != nil {
					options = append(options, c.option)
				}
				forEachLimit(t, func(r *withdrawals) {
					if option != "default" {
						r.keep(r.first, option == "True")
					}
					r.end(r.first, c.end(r))
					r.Now += 1000
					r.Drain()
					warning := ""
					if c.want[i] == warned {
						warning = "flow released the concurrency limit '" + r.name + "' while it waits"
					}
					r.wantWarning(r.first, warning)
					if c.want[i] == kept {
						r.wantStarted(r.first)
						next := r.latest(r.first).ID().String()
						r.end(next, rig.ReportValue("S1", next, "1"))
					}
					r.wantStarted(r.second)
					r.wantNothingKept()
				}, options...)
			})
		}
	}
}

func TestLimitIsKeptWhileNoNodeIsUp(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.lose("S1")
		r.Now += 100 * core.KeptLimitTimeout
		r.Drain()
		r.open("S2", "flow")
		r.wantStarted(r.first)
		r.wantWarning(r.first, "")
		r.wantNothingKept()
	})
}

func TestKeptLimitLapses(t *testing.T) {
	t.Parallel()
	for name, strict := range map[string]bool{"strict": true, "not strict": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachLimit(t, func(r *withdrawals) {
				r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: r.first, Observed: &calls.Observed{Strict: &strict}})
				r.open("S2", "other")
				other := r.submit("other")
				r.lose("S1")
				lapsesAt := r.Now + core.KeptLimitTimeout
				r.Now = lapsesAt - 1
				if r.Drain(); r.Execution(other).Session != "" || r.Last.RecheckAt != lapsesAt {
					r.Fatalf("the other run is on %q, and the next check is at %d, want %d", r.Execution(other).Session, r.Last.RecheckAt, lapsesAt)
				}
				r.wantCause(r.first, "Meanwhile, it keeps the concurrency limit '"+r.name+"'")
				r.wantCause(other, "keeps the limit for its next attempt, until "+query.FormatUTCTime(lapsesAt))
				r.Now++
				if r.Drain(); r.Execution(other).Session != "S2" {
					r.Fatal("the other run has not started")
				}
				r.wantNothingKept()
				result := r.latest(r.first).Result
				if strict {
					if result == nil || result.Error.Type != core.ErrorLimitLost || result.Retry != 0 || !strings.Contains(result.Error.Message, r.Execution(other).Run) {
						r.Fatalf("the result is %+v, want a final error that names the other run", result)
					}
					return
				}
				r.wantWarning(r.first, "no node could resume it for 10 minutes")
				r.open("S3", "flow")
				r.wantStarted()
			}, func(r *core.SubmitRun) { r.Retries = &state.Retries{} })
		})
	}
}

func TestKeptLimitDoesNotLapse(t *testing.T) {
	t.Parallel()
	for name, setup := range map[string]func(*withdrawals){
		"while it waits for a slot": func(r *withdrawals) {
			r.Occupy("S1", 4, 0)
			r.end(r.first, reportError(r.first, true))
		},
		"while it sleeps": func(r *withdrawals) {
			r.keep(r.first, true)
			r.end(r.first, &executions.Suspend{Session: "S1", Execution: r.first, Delay: 9 * core.KeptLimitTimeout, Replays: true})
			r.lose("S1")
		},
		"when it has just woken": func(r *withdrawals) {
			r.keep(r.first, true)
			r.sleep(r.first)
			r.lose("S1")
		},
		"if the limit has room for both": func(r *withdrawals) {
			r.lose("S1")
			r.OK(&settings.SetLimit{Workspace: r.w, Name: r.name, Most: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachLimit(t, func(r *withdrawals) {
				setup(r)
				r.Now += 2 * core.KeptLimitTimeout
				r.open("S2", "other")
				other := r.submit("other")
				if started := r.Execution(other).Session != ""; len(r.latest(r.first).KeptLimits) == 0 || started != strings.Contains(name, "room") {
					r.Errorf("the first run keeps %q; the other has started: %v", r.latest(r.first).KeptLimits, started)
				}
			})
		})
	}
}

// The cases start with a first run that sleeps for a second, and keeps its limit.
func TestSleepingKeeper(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*withdrawals){
		"why shows it": func(r *withdrawals) {
			r.wantCause(r.first, "Meanwhile, it keeps the concurrency limit '"+r.name+"'")
			c := r.wantCause(r.second, r.Execution(r.first).Run+":1 has no process, but keeps the limit")
			if len(c.Holders) != 1 || c.Holders[0] != r.latest(r.first).ID().String() || c.Deadlocked {
				r.Errorf("the cause is %+v", c)
			}
		},
		"a cancellation releases it": func(r *withdrawals) {
			r.OK(r.Cancel(r.first))
			r.wantStarted(r.second)
			r.wantNothingKept()
		},
		"archiving the workspace releases it": func(r *withdrawals) {
			r.OK(&workspaces.ArchiveWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: r.w})
			r.Drain()
			r.wantNothingKept()
		},
		"a rerun takes it over": func(r *withdrawals) {
			r.OK(r.Rerun(r.Execution(r.first).ID().StepID().String()))
			r.wantStarted(r.first)
			r.wantWarning(r.first, "")
			r.wantNothingKept()
		},
		"a repair takes it over": func(r *withdrawals) {
			repair := r.Repair(r.latest(r.first).ID().String(), "")
			repair.Result, repair.Arguments = nil, []state.Argument{{Index: 0, Value: rig.IntArgs(7)[0]}}
			r.OK(repair)
			r.wantStarted(r.first)
			r.wantNothingKept()
		},
		"a limit of 0 blocks it": func(r *withdrawals) {
			r.OK(&settings.SetLimit{Workspace: r.w, Name: r.name})
			r.Now += 1000
			r.Drain()
			r.wantStarted()
			r.wantCause(r.first, "was set to 0")
			r.OK(&settings.SetLimit{Workspace: r.w, Name: r.name, Clear: true})
			r.wantStarted(r.first)
		},
		"its rate still applies": func(r *withdrawals) {
			r.OK(&settings.SetLimit{Workspace: r.w, Name: r.name, Rate: &state.Rate{Count: 1, Period: 5000}})
			r.Now += 1000
			r.Drain()
			r.sleep(r.latest(r.first).ID().String())
			r.Now += 1000
			r.Drain()
			r.wantStarted()
			r.wantCause(r.first, "the rate limit")
			r.Now = r.Last.RecheckAt
			r.Drain()
			r.wantStarted(r.first)
		},
		"other roots do not crowd it out": func(r *withdrawals) {
			r.Occupy("S1", 0, 4*query.RootsPerSlot)
			r.Now += 1000
			r.Drain()
			r.wantStarted(r.first)
		},
		"a snapshot has it": func(r *withdrawals) {
			var snapshot strings.Builder
			if _, err := r.Store.Freeze().WriteTo(&snapshot); err != nil {
				r.Fatal(err)
			}
			r.Store = state.New()
			if err := r.Store.Restore(strings.NewReader(snapshot.String())); err != nil {
				r.Fatal(err)
			}
			r.Drain()
			r.wantStarted()
			r.Now += 1000
			r.Drain()
			r.wantStarted(r.first)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachLimit(t, func(r *withdrawals) {
				r.keep(r.first, true)
				r.sleep(r.first)
				r.wantStarted()
				test(r)
			})
		})
	}
}

// Otherwise a cancellation would start the next run beside a process that is still alive.
func TestKeeperCountsOnceUntilItsProcessExits(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.OK(&executions.Suspend{Session: "S1", Execution: r.first, Replays: true})
		if used := placement.NewLimits(r.Store.View(), r.Now).Used(query.LimitKey{Workspace: r.w, Name: r.name}); used != 1 {
			r.Errorf("the step counts %d times", used)
		}
		r.OK(r.Cancel(r.first))
		r.wantStarted()
		r.exited[r.first] = true
		r.Drain()
		r.wantStarted(r.second)
	})
}

func TestContinueAsNewReleasesKeptLimits(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.keep(r.first, true)
		r.OK(&executions.ReportResult{Session: "S1", Execution: r.first, Continue: &executions.ContinueAsNew{Arguments: rig.IntArgs(8)}})
		r.OK(r.Cancel(r.second))
		r.exited[r.first] = true
		r.Drain()
		r.wantNothingKept()
		r.wantWarning(r.first, "")
		if next := query.Last(r.Store.View(), r.Execution(r.first).ID()); next.Run == r.Execution(r.first).Run || next.Session == "" {
			r.Errorf("the next run has not started: %+v", next)
		}
	})
}

func TestOnlyTheFirstReleaseWarns(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.OK(r.Cancel(r.second))
		for range 3 {
			r.sleep(r.latest(r.first).ID().String())
			r.Now += 1000
			r.Drain()
		}
		r.wantWarning(r.first, "keep_limits=True")
	})
}

func TestRerunOfFailedStepWarnsOfItsLimits(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"True": "the results that it reuses may be out of date", "False": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachLimit(t, func(r *withdrawals) {
				r.keep(r.first, name == "True")
				r.end(r.first, reportError(r.first, false))
				r.OK(r.Rerun(r.Execution(r.first).ID().StepID().String()))
				r.wantStarted(r.second)
				r.end(r.second, rig.ReportValue("S1", r.second, "1"))
				r.wantStarted(r.first)
				r.wantWarning(r.first, want)
			})
		})
	}
}

// A task without calls starts from scratch, so it loses nothing with its limit.
func TestTaskWithoutCallsReleasesSilently(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.OK(r.Cancel(r.second))
		task := r.CallWithInts(r.first, 1, 8)[0]
		r.end(r.first, rig.ReportValue("S1", r.first, "1"))
		r.sleep(task)
		r.wantWarning(task, "")
		r.wantNothingKept()
	})
}

func TestCallThatNeedsItsCallersLimit(t *testing.T) {
	t.Parallel()
	for name, keep := range map[string]bool{"True": true, "False": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachLimit(t, func(r *withdrawals) {
				r.OK(r.Cancel(r.second))
				r.keep(r.first, keep)
				task := r.CallWithInts(r.first, 1, 7)[0]
				r.end(r.first, &executions.Suspend{Session: "S1", Execution: r.first, Handles: []state.Reference{{Kind: state.KindExecution, ID: task}}})
				if started := r.Execution(task).Session != ""; started == keep {
					r.Fatalf("the call has started: %v", started)
				}
				if !keep {
					return
				}
				stuck := why.NewExplainer(r.Store.View()).Stuck(r.Now+why.StuckAfter, func(string) bool { return true })
				if !r.wantCause(r.first, "keeps the limit").Deadlocked || len(stuck) != 1 {
					r.Errorf("the deadlock is not reported; stuck: %+v", stuck)
				}
			})
		})
	}
}

// The holder of the lock has released the limit, and the waiter would never give it back.
func TestKeeperCannotWaitForStateOfBlockedRun(t *testing.T) {
	t.Parallel()
	forEachLimit(t, func(r *withdrawals) {
		r.OK(&variables.ReadVariable{Session: "S1", Execution: r.first, Name: "count", Number: 1})
		r.sleep(r.first)
		r.keep(r.second, true)
		if err := r.Step(&variables.ReadVariable{Session: "S1", Execution: r.second, Name: "count", Number: 1})[0].Err; err == nil || !strings.Contains(err.Message, "Remove keep_limits=True") {
			r.Errorf("the wait returned %v, want a refusal", err)
		}
	})
}

func TestRateLimitIsNotKept(t *testing.T) {
	t.Parallel()
	r := &withdrawals{Rig: rig.New(t), limit: state.DeclaredLimit{Name: "api", Rate: &state.Rate{Count: 9, Period: 1000}}, exited: map[string]bool{}}
	r.w = r.Workspace()
	r.open("S1", "flow")
	sleeper, lost := r.submit("flow"), r.submit("flow")
	r.sleep(sleeper)
	r.lose("S1")
	r.wantWarning(sleeper, "")
	r.wantWarning(lost, "")
	r.wantNothingKept()
}
