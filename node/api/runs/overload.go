package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// stallRelevance is how long a stall is listed as a reason why a run is unfinished.
const stallRelevance = 10 * time.Minute

// overloadCauses describes, for each node that an execution depends on, its pauses, its pressure and its
// latest stall since the execution was created.
func overloadCauses(ctx context.Context, s *base.Service, v *state.View, e *state.Execution, causes []why.Cause) (docs []apitype.Cause, hasPressure bool) {
	if s.Loads == nil {
		return nil, false
	}
	awaitsSlot := slices.ContainsFunc(causes, func(c why.Cause) bool { return c.Kind == why.CauseSlot })
	since := max(v.Run(e.Run).CreatedAt, time.Now().Add(-stallRelevance).UnixMilli())
	nodes := s.Loads(ctx)
	slices.SortFunc(nodes, func(a, b apitype.Node) int { return strings.Compare(a.Name, b.Name) })
	for _, n := range nodes {
		isEligible := false
		for session := range v.SessionsByNode(n.ID) {
			isEligible = isEligible || session.Workspace == e.Workspace
		}
		isInvolved := hasRunOn(v, causes, n.ID)
		if n.PausedTasks > 0 && isInvolved {
			docs = append(docs, apitype.Cause{Kind: "stall", Sentence: n.DescribePause() + "."})
		}
		if n.Pressure != "" && (isInvolved || awaitsSlot && isEligible) {
			sentence := fmt.Sprintf("%s is under %s pressure, so it takes new work only when it is idle, or one task every 30 seconds.", n.Name, n.Pressure)
			docs, hasPressure = append(docs, apitype.Cause{Kind: "stall", Sentence: sentence}), true
		}
		i := slices.IndexFunc(n.Stalls, func(stall apitype.Stall) bool {
			hasDelayed := stall.DurationMs > 0 && (stall.Ongoing || isInvolved)
			return stall.End() >= since && (hasDelayed || stall.RunID == e.Run)
		})
		if i < 0 {
			continue
		}
		stall := n.Stalls[i]
		if !isEligible {
			stall.RunID = "" // it may belong to a workspace that the caller cannot see
		}
		docs = append(docs, apitype.Cause{Kind: "stall", Sentence: stall.DescribeUTC(n.Name) + "."})
	}
	return docs, hasPressure
}

// hasRunOn reports whether a node has had an attempt of a step that is waited for.
func hasRunOn(v *state.View, causes []why.Cause, node string) bool {
	for _, c := range causes {
		for attempt := range v.Attempts(c.Execution.ID().StepID()) {
			if attempt.Node == node {
				return true
			}
		}
	}
	return false
}
