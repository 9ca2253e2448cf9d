package streams_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/streams"
)

// A task opens, writes and closes streams while its process, session and step are terminated in
// every possible way, and requests are delayed and duplicated.
func TestStreamsInRandomHistories(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	faulttest.NoRetry(t)
	for seed := range uint64(300) {
		h := &streamHistory{Rig: rig.New(t), rng: rand.New(rand.NewPCG(seed, 1)), seen: map[string]string{}}
		h.setUp()
		for range 60 {
			h.randomEvent()
			h.check()
		}
		if t.Failed() {
			t.Fatalf("seed %d:\n%s", seed, strings.Join(h.requestLog, "\n"))
		}
	}
}

type streamHistory struct {
	*rig.Rig
	rng        *rand.Rand
	step       state.StepID
	sessions   int
	sent       []core.Request
	requestLog []string
	seen       map[string]string // contents of each stream at the last check
	ended      []string          // streams that had ended by the last check
}

func (h *streamHistory) setUp() {
	root := h.StartRoot()
	c := rig.Call("S1", root, 1)
	c.Options.Retries = &state.Retries{}
	id, _ := state.ParseExecutionID(h.OK(c).ExecutionID)
	h.step, h.sessions = id.StepID(), 1
}

func (h *streamHistory) sendRequest(r core.Request) {
	reply := h.Rig.Step(r)[0]
	h.sent = append(h.sent, r)
	h.requestLog = append(h.requestLog, fmt.Sprintf("%s %+v: %+v %v", scheduler.Name(r), r, reply.Response, reply.Err))
	if reply.Err != nil && reply.Err.Code == core.CodeInternal {
		h.Errorf("%v", reply.Err)
	}
}

// randomEvent applies the next random event to the latest attempt.
func (h *streamHistory) randomEvent() {
	e := h.Store.View().LatestAttempt(h.step)
	id, index := e.ID().String(), h.rng.IntN(3)
	switch n := h.rng.IntN(100); {
	case n < 20:
		h.sendRequest(&streams.OpenStream{Session: e.Session, Execution: id, Position: index})
	case n < 60:
		length := h.Store.View().StreamLength(state.StreamID{StepID: h.step, Index: index})
		w := rig.WriteItems(e.Session, id, index, max(length+1-int64(h.rng.IntN(4)), 0), int64(h.rng.IntN(4)), "")
		if h.rng.IntN(8) == 0 {
			w.Ending = &state.StreamEnd{Reason: query.StreamComplete}
		}
		h.sendRequest(w)
	case n < 70 && len(h.sent) > 0:
		h.sendRequest(h.sent[h.rng.IntN(len(h.sent))])
	case n < 76:
		h.sendRequest(rig.ReportValue(e.Session, id, "1"))
	case n < 80:
		h.sendRequest(&executions.ReportResult{Session: e.Session, Execution: id, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	case n < 86:
		h.sendRequest(&executions.Suspend{Session: e.Session, Execution: id})
		h.sendRequest(&sessions.EndLease{Session: e.Session, Execution: id})
	case n < 90:
		h.sendRequest(&sessions.EndLease{Session: e.Session, Execution: id, Reason: "its process is gone"})
	case n < 93:
		h.sendRequest(&runs.Cancel{Workspace: e.Workspace, Execution: id})
	case n < 97:
		h.sendRequest(&runs.RerunStep{RequestID: rig.ULIDAt(h.Now), Workspace: e.Workspace, Step: h.step.String()})
	default:
		h.sendRequest(&sessions.LoseSession{Session: fmt.Sprint("S", h.sessions)})
		h.Drain()
		h.sessions++
		h.Session(fmt.Sprint("S", h.sessions), 8)
	}
	h.Rig.Step()
}

func (h *streamHistory) check() {
	v := h.Store.View()
	for s := range v.StreamsByStep(h.step) {
		id := s.ID().String()
		current := strings.TrimSuffix(stream(h.Rig, id), " E")
		items := strings.Fields(current)
		for i, item := range items[:v.StreamLength(s.ID())] {
			if item != fmt.Sprint(i) {
				h.Errorf("item %d of %s is %s: %s", i, id, item, current)
			}
		}
		switch previous := h.seen[id]; {
		case slices.Contains(h.ended, id) && current != previous:
			h.Errorf("%s ended as %q but is now %q", id, previous, current)
		case !strings.HasPrefix(current, previous):
			h.Errorf("%s had %q but now has %q", id, previous, current)
		}
		if h.seen[id] = current; s.End != nil {
			h.ended = append(h.ended, id)
			continue
		}
		e := v.Execution(s.Writer())
		canWrite := e.Result == nil || e.Result.Type == state.ResultValue && e.Lease > 0 && v.Session(e.Session) != nil
		if !canWrite {
			h.Errorf("%s stays open forever: its writer is %+v with result %+v", id, e, e.Result)
		}
	}
}
