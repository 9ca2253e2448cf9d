package agent

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// declareLocked sends the targets, and calls done with the final reply. If they are too many, it
// withdraws the code that has caused that and sends the rest, so that other work continues. The
// caller must hold mu.
func (a *Agent) declareLocked(done func(core.Reply)) {
	request, number := a.updateLocked(), a.declarations
	a.sendRequestLocked(request, func(r core.Reply) {
		a.mu.Lock()
		if r.Err != nil && r.Err.Code == core.CodeTooLarge && len(request.Targets) > 0 {
			if number == a.declarations {
				a.withdrawLargestLocked(r.Err)
			}
			a.declareLocked(done)
			a.mu.Unlock()
			return
		}
		changed := false
		if r.Err == nil {
			a.acceptedCode = countByCode(request.Targets)
			if changed = number == a.declarations && !maps.Equal(a.withdrawn, a.refusedCode); changed {
				a.refusedCode = maps.Clone(a.withdrawn)
				for code, reason := range a.refusedCode {
					a.Log.Error("the leader refused the targets of some code", "code", code, "reason", reason)
				}
			}
		} else if r.Err.Code != core.CodeFenced {
			a.Log.Error("the leader refused this agent's targets", "reason", r.Err.Message)
		}
		a.mu.Unlock()
		if changed && a.OnCodeRefused != nil {
			a.OnCodeRefused()
		}
		done(r)
	})
}

// withdrawLargestLocked removes the code whose number of targets has grown most since the last
// accepted declaration. The caller must hold mu.
func (a *Agent) withdrawLargestLocked(refusal *core.Error) {
	counts := countByCode(a.targets)
	code := slices.MaxFunc(slices.Sorted(maps.Keys(counts)), func(x, y string) int {
		return counts[x] - a.acceptedCode[x] - (counts[y] - a.acceptedCode[y])
	})
	a.targets = slices.DeleteFunc(slices.Clone(a.targets), func(t state.DeclaredTarget) bool { return t.Code == code })
	a.declarations++
	a.withdrawn[code] = "cannot serve it: the workspace has too many tasks and workflows (" + refusal.Message + "). Remove some, or move a project to another workspace"
}

func countByCode(targets []state.DeclaredTarget) map[string]int {
	counts := map[string]int{}
	for i := range targets {
		counts[targets[i].Code]++
	}
	return counts
}

// RefusedCode returns why the leader has refused the targets of code, by code ID. The agent's own
// modules have the ID "". The result must not be modified.
func (a *Agent) RefusedCode() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refusedCode
}

// reportLocked returns a worker's report, including the code that was withdrawn. The caller must
// hold mu.
func (a *Agent) reportLocked() *state.CodeReport {
	if a.report == nil || len(a.withdrawn) == 0 {
		return a.report
	}
	report := *a.report
	report.Errors = maps.Clone(a.withdrawn)
	maps.Copy(report.Errors, a.report.Errors)
	return &report
}
