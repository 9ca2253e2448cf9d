package calls_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func offerRequest(execution string, r calls.OfferRequest) *calls.SaveCheckpoints {
	return &calls.SaveCheckpoints{Session: "S1", Execution: execution, Offers: &r}
}

// resume loses an attempt, and returns the next one.
func resume(r *rig.Rig, root string) string {
	r.Now += 10
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	r.Drain()
	return rig.Next(root, 1)
}

func TestOffersAgreeWithMatching(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	small := r.DurableCall(root, 1, "1", 0)
	large := r.DurableCall(root, 2, "1", 1)
	failed := r.DurableCall(root, 3, "2", 0)
	r.DurableCall(root, 4, "3", 0) // unfinished
	set := rig.Call("S1", root, 5)
	set.Arguments = []state.Value{{Data: []byte("[1,2]"), Canonical: "set"}}
	r.OK(rig.ReportValue("S1", r.OK(set).ExecutionID, "7"))
	r.OK(rig.ReportValue("S1", small, `"a"`))
	r.OK(rig.ReportValue("S1", large, strconv.Quote(strings.Repeat("b", 5000))))
	r.FailAll(failed)
	root = resume(r, root)

	offers := r.OK(offerRequest(root, calls.OfferRequest{Steps: []int{2, 3, 4, 5, 6, 99}})).Offers.List
	if len(offers) != 3 || string(offers[0].Value.Data) != `"a"` || offers[1].Value != nil {
		t.Fatalf("the offers are %+v", offers)
	}
	one := state.Value{Data: []byte("1")}
	for i, argument := range []state.Value{one, one, {Data: []byte("[2,1]"), Canonical: "set"}} {
		c := rig.Call("S1", root, int64(i+1))
		c.Arguments = []state.Value{argument}
		c.Equal = i % 2
		if key := calls.OfferKey(r.Execution(root), c); key != offers[i].Key {
			t.Errorf("call %d has the key %s, want %s", i, key, offers[i].Key)
		}
		if got := r.OK(c).ExecutionID; got != offers[i].Execution {
			t.Errorf("call %d matches %s, but was offered %s", i, got, offers[i].Execution)
		}
	}
}

func TestOnlyPlainCallsHaveOfferKeys(t *testing.T) {
	t.Parallel()
	handle := state.Value{References: []state.Reference{{Kind: state.KindExecution, ID: "R:2:1"}}}
	for name, change := range map[string]func(*calls.SubmitStep){
		"workflow":  func(c *calls.SubmitStep) { c.Type = state.TypeWorkflow },
		"memo":      func(c *calls.SubmitStep) { c.Memo = &calls.Memo{Off: true} },
		"batch":     func(c *calls.SubmitStep) { c.Items = 2 },
		"same node": func(c *calls.SubmitStep) { c.SameNode = true },
		"clean-up":  func(c *calls.SubmitStep) { c.Cleanup = true },
		"observed":  func(c *calls.SubmitStep) { c.Replay.Execution = "R:2:1" },
		"handle":    func(c *calls.SubmitStep) { c.Arguments = []state.Value{handle} },
	} {
		c := rig.Call("S1", "R:1:2", 1)
		change(c)
		if calls.OfferKey(&state.Execution{Step: 1}, c) != "" {
			t.Errorf("%s: the call has a key", name)
		}
	}
}

func TestAcceptedOffersAreRecordedTogether(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	var accepted []calls.AcceptedOffer
	for i := range 3 {
		call := r.DurableCall(root, int64(i+1), "1", i)
		r.OK(rig.ReportValue("S1", call, "1"))
		accepted = append(accepted, calls.AcceptedOffer{Number: int64(i + 1), Execution: call})
	}
	root = resume(r, root)
	hits := func() int { return len(slices.Collect(r.Store.View().Hits(r.Execution(root).ID()))) }
	rerun := func(execution string) {
		q := r.Repair(execution, "")
		r.OK(&runs.RerunStep{RequestID: q.RequestID, Workspace: q.Workspace, Step: q.Step})
	}

	first := offerRequest(root, calls.OfferRequest{Accepted: accepted[:1]})
	r.OK(first)
	rerun(accepted[0].Execution)
	r.OK(first) // a new leader gets it again
	rerun(accepted[2].Execution)
	r.Refused(core.CodeExpired, offerRequest(root, calls.OfferRequest{Accepted: accepted[1:]}))
	if got := hits(); got != 1 {
		t.Errorf("the attempt has %d hits, want 1", got)
	}
}
