package agent

import (
	"math"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Declaration returns what the scheduler needs to know about a target before it places a call.
func Declaration(t protocol.Target) state.Declaration {
	return state.Declaration{Secrets: strings.Join(t.Secrets, " "), Limits: declaredLimits(t), Resources: resourceNeeds(t)}
}

// resourceNeeds returns the resources that a target's executions need.
func resourceNeeds(t protocol.Target) state.Amounts {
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
func declaredLimits(t protocol.Target) (limits []state.DeclaredLimit) {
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
