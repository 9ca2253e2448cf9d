package modules

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/pyexec"
)

// DeclaredTargets returns the targets in the form that a session declares. Each target appears
// once, even if several modules import it.
func DeclaredTargets(d pyexec.Discovery) (targets []state.DeclaredTarget) {
	for _, m := range d.Modules {
		for _, t := range m.Targets {
			if !t.IsStub {
				targets = append(targets, declaredTarget(t, m.Files))
			}
		}
	}
	order := func(a, b state.DeclaredTarget) int {
		return cmp.Or(strings.Compare(a.Module, b.Module), strings.Compare(a.Name, b.Name), strings.Compare(string(a.Type), string(b.Type)))
	}
	slices.SortFunc(targets, order)
	return slices.CompactFunc(targets, func(a, b state.DeclaredTarget) bool { return order(a, b) == 0 })
}

func declaredTarget(t pyexec.Target, files string) state.DeclaredTarget {
	trigger := ""
	if source, _ := definition.ParseSource(t.Trigger); source != nil { // CheckTarget reports errors
		trigger = source.Digest()
	}
	return state.DeclaredTarget{Module: t.Module, Name: t.Name, Type: state.TargetType(t.Type),
		Secrets: strings.Join(t.Secrets, " "), Limits: declaredLimits(t), Resources: resourceNeeds(t), Requires: t.Requires, Files: files, Trigger: trigger}
}

// resourceNeeds returns the resources that a target's executions need.
func resourceNeeds(t pyexec.Target) state.Amounts {
	if len(t.Needs) == 0 {
		return nil
	}
	needs := state.Amounts{}
	for name, n := range t.Needs {
		needs[name] = max(int64(math.Round(n*state.AmountUnit)), 1)
	}
	return needs
}

// declaredLimits returns the limits that a target's executions count toward.
func declaredLimits(t pyexec.Target) (limits []state.DeclaredLimit) {
	for _, l := range t.Concurrency {
		limit := state.DeclaredLimit{Name: l.Name, Max: l.Limit}
		if l.Rate != nil {
			limit.Rate = &state.Rate{Count: l.Rate.Count, Period: int64(l.Rate.Period)}
		}
		for _, p := range l.Params {
			limit.Params = append(limit.Params, state.LimitParam{Index: p.Index, Default: p.Default})
		}
		limits = append(limits, limit)
	}
	return limits
}
