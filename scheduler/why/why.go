package why

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Explainer explains what executions are waiting for and what would unblock them. It is valid for a
// single view of the state, can be used on any node, and caches its results for executions that can
// run on the same sessions.
type Explainer struct {
	*placement.QueueExplainer
	view  *state.View
	pools *pools.PoolExplainer
}

// NewExplainer returns an Explainer for the state v.
func NewExplainer(v *state.View) *Explainer {
	launcher := pools.NewPoolExplainer(v)
	return &Explainer{QueueExplainer: placement.NewQueueExplainer(v, launcher), view: v, pools: launcher}
}

// The kinds of causes.
const (
	CauseQueued   = "queued"   // no node can run it, or a limit is full
	CauseSlot     = "slot"     // all slots are taken
	CauseTime     = "time"     // not due yet
	CauseQuestion = "question" // an unanswered question
	CauseEvent    = "event"    // an event that has not been sent
	CauseRunning  = "running"  // in progress
	CauseState    = "state"    // another run holds the lock of a variable
	CauseHeld     = "held"     // an operator must check its once= key
)

// Cause describes why an execution, or one of its dependencies, is blocked.
type Cause struct {
	Kind      string
	Execution *state.Execution
	Reason    string // continues a sentence that starts with the execution's name
	// Holders are the executions that hold the limit, resource or lock that Execution waits for.
	Holders []string
	// Deadlocked reports a deadlock: all Holders wait for the execution, or for another execution
	// that needs the same limit, so none of them can proceed.
	Deadlocked bool
	// Others is the number of other executions that wait for the same thing.
	Others int
	// Truncated reports that the search ended at its limit, so that Others is a lower bound.
	Truncated bool
	// Ahead estimates the number of queued executions that get a slot before Execution, up to
	// MaxSearch.
	Ahead int
	// Order explains the queue position of Execution's run, or is "" if no other run competes with
	// it.
	Order string
	// Advice is a sentence on how to get a slot sooner, or "".
	Advice string
}

// maxCauses is the maximum number of causes to search for.
const maxCauses = 20

// MayHaveMoreAhead reports whether Ahead is only a lower bound.
func (c Cause) MayHaveMoreAhead() bool { return c.Ahead >= query.MaxSearch }

// Causes returns the root causes of an execution's wait. It follows calls, arguments, retries and
// called runs. It returns nothing for finished work.
func (ex *Explainer) Causes(id state.ExecutionID, now int64) (causes []Cause) {
	seen, indexByReason := map[state.ExecutionID]bool{}, map[string]int{}
	queue := []string{id.String()}
	for len(queue) > 0 && len(causes) < maxCauses && len(seen) < 2*query.MaxSearch {
		if len(seen) >= query.MaxSearch {
			if len(causes) > 0 {
				break
			}
			// A wide level of callers has used up the search, so descend to one cause.
			queue[0], queue[len(queue)-1] = queue[len(queue)-1], queue[0]
		}
		id, _ := state.ParseExecutionID(queue[0])
		queue = queue[1:]
		e := query.Last(ex.view, id)
		if e == nil || seen[e.ID()] {
			continue
		}
		seen[e.ID()] = true
		if e.Result != nil {
			causes = append(causes, ex.streamingCauses(e)...)
			continue
		}
		awaitedIDs, questions := query.PendingWaits(ex.view, e)
		found := ex.lockCauses(e)
		for _, q := range questions {
			if in := query.VisibleInput(ex.view, e.Workspace, q); in.Event != nil {
				found = append(found, Cause{Kind: CauseEvent, Execution: e, Reason: calls.EventReason(in.Event)})
				continue
			}
			found = append(found, Cause{Kind: CauseQuestion, Execution: e, Reason: fmt.Sprintf("is waiting for an answer: respond with 'coflux inputs respond %s ANSWER'", q)})
		}
		if len(awaitedIDs)+len(questions) == 0 {
			found = []Cause{ex.Cause(e, now)}
		}
		for _, c := range found {
			c.Reason += placement.KeepsSuffix(e)
			if i, exists := indexByReason[c.Reason]; exists {
				causes[i].Others++
				continue
			}
			indexByReason[c.Reason] = len(causes)
			causes = append(causes, c)
		}
		queue = append(queue, awaitedIDs...)
		for _, s := range query.AwaitedStreams(ex.view, e) {
			queue = append(queue, s.Writer().String())
		}
	}
	for i := range causes {
		causes[i].Truncated = len(queue) > 0
	}
	return causes
}

// Cause returns what blocks an execution that waits for no other execution.
func (ex *Explainer) Cause(e *state.Execution, now int64) Cause {
	c, streams := Cause{Kind: CauseQueued, Execution: e}, query.AwaitedStreams(ex.view, e)
	switch held := once.HeldReason(ex.view, e); {
	case held != "":
		c.Kind, c.Reason = CauseHeld, held
	case e.Session == state.ClientSession:
		c.Kind, c.Reason = CauseRunning, "is open for more calls from its notebook or script"
	case e.Session != "":
		c.Kind, c.Reason = CauseRunning, "is running on "+ex.nodeName(e)
		if e.CleaningUp() {
			c.Reason = "is cleaning up on " + ex.nodeName(e)
		}
		for i, s := range streams {
			c.Reason += []string{" and reading", " and"}[min(i, 1)] + ex.describeStream(s)
		}
		if s := ex.view.Session(e.Session); s != nil && s.UnresponsiveSince != 0 {
			c.Reason = fmt.Sprintf("is on %s, which is out of contact. If that machine is off, run 'coflux nodes lost %s'", s.NodeName, s.NodeName)
		}
	case e.HasStarted():
		c.Kind = CauseRunning
		c.Reason = "is running in its caller's process on " + ex.nodeName(e)
	case e.InlineIn != 0 && e.Due:
		c.Reason = "waits for its caller to run it, because it is inline"
	case len(streams) > 0:
		c.Kind, c.Reason = CauseRunning, "is suspended until there are more items in"+ex.describeStream(streams[0])
	case !e.Due:
		c.Kind = CauseTime
		delay := time.Duration(e.ExecuteAfter-now) * time.Millisecond
		c.Reason = fmt.Sprintf("starts in %s, at %s", max(delay, 0).Round(time.Second), query.FormatUTCTime(e.ExecuteAfter))
		if e.Failures > 0 {
			c.Reason += fmt.Sprintf(", because attempt %d failed", e.Attempt-1)
		}
	default:
		reason, name := ex.QueuedReason(e)
		reason = backlog.WithMoveAdvice(ex.view, e, reason)
		isHolder := func(h *state.Hold) bool { return h.Workspace == e.Workspace && slices.Contains(h.Limits(), name) }
		waitsForRoom := reason == ""
		if waitsForRoom {
			reason, isHolder = ex.ResourcesInUse(e)
		}
		if reason == "" {
			reason = ex.ReservedReason(e)
		}
		if reason == "" {
			c.Kind = CauseSlot
			reason, c.Holders, c.Ahead = ex.SlotWaitReason(e)
			reason += placement.NonVoterSuffix(ex.view, e, now)
			if limit := ex.RootLimit(e); limit != nil {
				reason, c.Holders = limit.Reason, nil
			} else if len(c.Holders) > 0 {
				c.Advice = ex.SlotAdvice(e)
			}
		}
		if waitsForRoom {
			c.Advice = cmp.Or(ex.pools.PoolAdvice(e), c.Advice)
		}
		c.Reason, c.Order = "is queued: "+reason, ex.Order(e)
		if e.CanExpire() {
			c.Reason += ". It expires unless it starts by " + query.FormatUTCTime(e.ExpiresAt())
		}
		if isHolder != nil {
			c.Holders, c.Deadlocked = ex.FindHolders(e, name, isHolder)
		}
	}
	return c
}

func (ex *Explainer) nodeName(e *state.Execution) string {
	if s := ex.view.Session(e.Session); s != nil {
		return s.NodeName
	}
	return state.NameFromID(e.Node)
}

// lockCauses returns the locks that an execution waits for, and the workflows that hold them.
func (ex *Explainer) lockCauses(e *state.Execution) (causes []Cause) {
	for _, lock := range query.AwaitedLocks(ex.view, e) {
		causes = append(causes, Cause{Kind: CauseState, Execution: e, Holders: []string{lock.Holder.String()},
			Reason: fmt.Sprintf("is waiting for state %s, which is locked until %s ends", lock.Name, query.DescribeRun(ex.view, lock.Holder.Run))})
	}
	return causes
}
