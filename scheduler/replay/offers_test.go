package replay_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// offeredReplay replays a history whose calls have their step numbers as arguments.
type offeredReplay struct {
	*replay.Offers
	now                         time.Duration
	requests, offered, recorded int
}

func newOfferedReplay(count int) *offeredReplay {
	h := &calls.History{}
	for i := range count {
		h.Calls = append(h.Calls, calls.RecordedCall{Step: i + 2})
	}
	r := &offeredReplay{Offers: replay.NewOffers(1, h)}
	r.sync(false)
	return r
}

func callOfStep(step int) *calls.SubmitStep {
	return &calls.SubmitStep{Type: state.TypeTask, Arguments: []state.Value{{Data: []byte(strconv.Itoa(step))}}}
}

func (r *offeredReplay) sync(flush bool) {
	request := r.Request(r.now, flush)
	if request == nil {
		return
	}
	r.requests++
	r.offered += len(request.Steps)
	r.recorded += len(request.Accepted)
	response := &calls.Offers{}
	for _, step := range request.Steps {
		key := calls.OfferKey(&state.Execution{Step: 1}, callOfStep(step))
		response.List = append(response.List, calls.Offer{Key: key})
	}
	r.Reply(core.ReplyOf[calls.CheckpointsResponse]{Response: calls.CheckpointsResponse{Offers: response}})
}

// call reports whether the call of a step has had an offer.
func (r *offeredReplay) call(step int) bool {
	offer := r.Accept(callOfStep(step), r.now)
	r.Advance(step)
	r.sync(false)
	return offer != nil
}

func TestLongReplayNeedsFewRequests(t *testing.T) {
	t.Parallel()
	r := newOfferedReplay(5000)
	for i := range 5000 {
		if !r.call(i + 2) {
			t.Fatalf("call %d has no offer", i)
		}
		if ahead := r.offered - i; ahead > 2*calls.MaxOffers+1 {
			t.Fatalf("%d offers are ahead of call %d", ahead, i)
		}
	}
	if r.IsRecorded() {
		t.Error("the last offers count as recorded before they were sent")
	}
	r.sync(true)
	if !r.IsRecorded() || r.recorded != 5000 || r.requests > 30 {
		t.Errorf("%d requests have recorded %d calls", r.requests, r.recorded)
	}
}

func TestOffersFollowJumpsAndExpire(t *testing.T) {
	t.Parallel()
	r := newOfferedReplay(5000)
	if r.call(3000) || !r.call(3001) {
		t.Error("the offers do not follow a jump forward")
	}
	if r.call(10) || !r.call(11) {
		t.Error("the offers do not follow a jump backward")
	}
	r.now += time.Minute
	if r.call(12) || !r.call(13) {
		t.Error("an old offer was accepted, or was not renewed")
	}
	if r.call(13) {
		t.Error("an offer was accepted twice")
	}
}

// A leader of version 0.6.0 responds without offers.
func TestOffersWithOlderLeader(t *testing.T) {
	t.Parallel()
	r := newOfferedReplay(100)
	if r.Request(0, false) == nil || !r.Reply(core.ReplyOf[calls.CheckpointsResponse]{}) {
		t.Error("an attempt that has accepted nothing has to end")
	}
	if r.call(2) || r.Request(0, true) != nil {
		t.Error("the attempt still uses offers")
	}
	r = newOfferedReplay(100)
	r.Accept(callOfStep(2), 0)
	if r.Request(0, true) == nil || r.Reply(core.ReplyOf[calls.CheckpointsResponse]{}) {
		t.Error("the attempt continues, although its calls were not recorded")
	}
}
