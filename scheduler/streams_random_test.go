package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// TestStreamsInRandomHistories: a task opens, writes and ends streams while its process, its
// session and its step meet all that can end them, and requests come late and twice.
func TestStreamsInRandomHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		h := &streamHistory{rig: newRig(t), rng: rand.New(rand.NewPCG(seed, 1)), seen: map[string]string{}}
		h.begin()
		for range 60 {
			h.move()
			h.check()
		}
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, strings.Join(h.said, "\n"))
		}
	}
}

type streamHistory struct {
	*rig
	rng      *rand.Rand
	step     state.StepID
	sessions int
	past     []Request
	said     []string
	seen     map[string]string // by stream: what it had when it was looked at last
	ended    []string          // streams that had an end by then
}

func (h *streamHistory) begin() {
	root := h.running()
	c := call("S1", root, 1)
	c.Options.Retries = &state.Retries{}
	id, _ := state.ParseExecutionID(h.ok(c).ExecutionID)
	h.step, h.sessions = id.StepID(), 1
}

func (h *streamHistory) say(r Request) {
	reply := h.rig.step(r)[0]
	h.past = append(h.past, r)
	h.said = append(h.said, fmt.Sprintf("%s %+v: %+v %v", Name(r), r, reply.Answer, reply.Err))
	if reply.Err != nil && reply.Err.Code == CodeInternal {
		h.Errorf("%v", reply.Err)
	}
}

// move makes the next random event in the life of the latest attempt.
func (h *streamHistory) move() {
	e := h.store.View().LatestAttempt(h.step)
	id, index := e.ID().String(), h.rng.IntN(3)
	switch n := h.rng.IntN(100); {
	case n < 20:
		h.say(&OpenStream{Session: e.Session, Execution: id, Position: index})
	case n < 60:
		length := h.store.View().Length(state.StreamID{StepID: h.step, Index: index})
		w := write(e.Session, id, index, max(length+1-int64(h.rng.IntN(4)), 0), int64(h.rng.IntN(4)), "")
		if h.rng.IntN(8) == 0 {
			w.Ending = &state.Ending{Reason: StreamComplete}
		}
		h.say(w)
	case n < 70 && len(h.past) > 0:
		h.say(h.past[h.rng.IntN(len(h.past))])
	case n < 76:
		h.say(valueOf(e.Session, id, "1"))
	case n < 80:
		h.say(&ReportResult{Session: e.Session, Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	case n < 86:
		h.say(&Suspend{Session: e.Session, Execution: id})
		h.say(&EndLease{Session: e.Session, Execution: id})
	case n < 90:
		h.say(&EndLease{Session: e.Session, Execution: id, Reason: "its process is gone"})
	case n < 93:
		h.say(&Cancel{Workspace: e.Workspace, Execution: id})
	case n < 97:
		h.say(&RerunStep{RequestID: ulidAt(h.now), Workspace: e.Workspace, Step: h.step.String()})
	default:
		h.say(&LoseSession{Session: fmt.Sprint("S", h.sessions)})
		h.drain()
		h.sessions++
		h.session(fmt.Sprint("S", h.sessions), 8)
	}
	h.rig.step()
}

func (h *streamHistory) check() {
	v := h.store.View()
	for s := range v.StreamsOf(h.step) {
		id := s.ID().String()
		now := strings.TrimSuffix(h.stream(id), " E")
		items := strings.Fields(now)
		for i, item := range items[:v.Length(s.ID())] {
			if item != fmt.Sprint(i) {
				h.Errorf("item %d of %s is %s: %s", i, id, item, now)
			}
		}
		switch before := h.seen[id]; {
		case slices.Contains(h.ended, id) && now != before:
			h.Errorf("%s has ended as %q and is %q", id, before, now)
		case !strings.HasPrefix(now, before):
			h.Errorf("%s had %q and has %q", id, before, now)
		}
		if h.seen[id] = now; s.Ending != nil {
			h.ended = append(h.ended, id)
			continue
		}
		e := v.Execution(s.Writer())
		writes := e.Result == nil || e.Result.Type == state.ResultValue && e.Lease > 0 && v.Session(e.Session) != nil
		if !writes {
			h.Errorf("%s is open for ever: its writer is %+v with %+v", id, e, e.Result)
		}
	}
}
