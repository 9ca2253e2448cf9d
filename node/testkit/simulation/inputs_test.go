package simulation

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/oklog/ulid/v2"
)

// requestInput creates an input and returns its id.
func (p *simProcess) requestInput(req protocol.InputRequest) (string, error) {
	p.lastRequest++
	req.Number = p.lastRequest
	type reply struct {
		id  string
		err error
	}
	ch := make(chan reply, 1)
	p.send(func() {
		p.host.Input(req, func(r protocol.InputReply, err error) { ch <- reply{r.InputID, err} })
	})
	resp := receive(p, ch)
	return resp.id, resp.err
}

// awaitInput waits for the response to an input, or polls for it.
func (p *simProcess) awaitInput(id string, poll bool) (*protocol.Outcome, error) {
	p.lastRequest++
	req := protocol.SelectRequest{Number: p.lastRequest, Handles: []protocol.Handle{{Type: "input", ID: id}}}
	if poll {
		req.Timeout = new(protocol.Millis)
	}
	type reply struct {
		out *protocol.Outcome
		err error
	}
	ch := make(chan reply, 1)
	p.send(func() {
		p.host.Select(req, func(o *protocol.Outcome, err error) { ch <- reply{o, err} })
	})
	resp := receive(p, ch)
	return resp.out, resp.err
}

// inputPrograms returns the programs "ask", which requests an input and waits, and "poll", which
// requests one and polls every 200 ms. waitStarts records, by execution, when they start waiting.
func inputPrograms(waitStarts *sync.Map) map[string]program {
	createInput := func(p *simProcess) (string, error) {
		id, err := p.requestInput(protocol.InputRequest{Template: "Continue?", Schema: `{"type":"string"}`})
		p.sleep(time.Second) // the mesh is idle now
		waitStarts.Store(p.job.ExecutionID, time.Now())
		return id, err
	}
	return map[string]program{
		"ask": func(p *simProcess, _ string) (string, error) {
			id, err := createInput(p)
			if err != nil {
				return "", err
			}
			out, err := p.awaitInput(id, false)
			if err != nil {
				return "", err
			}
			return outcomeText(out)
		},
		"poll": func(p *simProcess, _ string) (string, error) {
			id, err := createInput(p)
			if err != nil {
				return "", err
			}
			for {
				out, err := p.awaitInput(id, true)
				if err != nil {
					return "", err
				}
				if out != nil {
					return outcomeText(out)
				}
				p.sleep(200 * time.Millisecond)
			}
		},
	}
}

// An input is listed within 50 ms after an execution starts waiting for it, even in an otherwise
// idle mesh. The response reaches the execution despite a leader change.
func TestSimInputs(t *testing.T) {
	var waitStarts sync.Map
	inCluster(t, 3, 1, inputPrograms(&waitStarts), func(t *testing.T, c *simCluster) {
		for _, target := range []string{"ask", "poll"} {
			root := c.trigger(target, "")
			var waitStart any
			c.eventually("the execution waits", 10*time.Second, func() (ok bool) { waitStart, ok = waitStarts.Load(root.String()); return ok })
			in := state.InputID{Run: root.Run, Number: 1}
			c.eventually("the wait is recorded", time.Second, func() bool {
				l := c.leader()
				isListed := l != nil && calls.IsAwaited(l.store.View(), in)
				return isListed && l.store.View().HasDependency(root.String(), in.String())
			})
			if elapsed := time.Since(waitStart.(time.Time)); elapsed > leader.LazyDelay+50*time.Millisecond {
				t.Errorf("%s: recorded after %s", target, elapsed)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_ = c.waitLeader().host.TransferLeadership(ctx)
			cancel()
			time.Sleep(2 * time.Second)
			r := &calls.RespondInput{RequestID: ulid.Make().String(), Input: in.String(), Value: state.Value{Data: []byte(`"yes"`)}}
			c.eventually("the input is answered", 10*time.Second, func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				reply, err := c.waitLeader().coord.Decide(ctx, r)
				if err == nil && reply.Err != nil {
					t.Fatal(reply.Err)
				}
				return err == nil
			})
			c.awaitValue(root, time.Second, `"yes"`)
		}
	})
}

// Inputs are withdrawn together even if they do not all fit in one entry.
func TestSimLargeInputsAreWithdrawnTogether(t *testing.T) {
	const numInputs = 12
	programs := map[string]program{"withdraw": func(p *simProcess, _ string) (string, error) {
		var handles []protocol.Handle
		for range numInputs {
			id, err := p.requestInput(protocol.InputRequest{Template: strings.Repeat("?", 100<<10)})
			if err != nil {
				return "", err
			}
			handles = append(handles, protocol.Handle{Type: "input", ID: id})
		}
		ch := make(chan error, 1)
		p.send(func() { p.host.Cancel(protocol.CancelRequest{Handles: handles}, func(err error) { ch <- err }) })
		return "1", receive(p, ch)
	}}
	inCluster(t, 1, 1, programs, func(t *testing.T, c *simCluster) {
		root := c.trigger("withdraw", "")
		c.awaitValue(root, 10*time.Second, `"1"`)
		for n := range numInputs {
			in := c.waitLeader().store.View().Input(state.InputID{Run: root.Run, Number: n + 1})
			if in.Response == nil || in.Response.Type != state.ResponseCancelled {
				t.Errorf("input %d has response %+v", n+1, in.Response)
			}
		}
	})
}

// requestSharedInput requests an input that other executions of the run may also request, waits,
// and records the response.
func requestSharedInput(p *simProcess, key string) error {
	id, err := p.requestInput(protocol.InputRequest{Template: "?", Key: key})
	if err != nil {
		return err
	}
	out, err := p.awaitInput(id, false)
	if err == nil && out.Status == protocol.StatusOK {
		p.runner.node.c.inputAnswers.Store([2]string{p.job.ExecutionID, id}, string(out.Value.Value))
	}
	return err
}

// answerInputs answers each listed input with a unique string until the returned function is
// called.
func (n *nemesis) answerInputs() (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			if l := n.leader(); l != nil {
				view := l.store.View()
				if w := view.WorkspaceByName("p", "w"); w != nil {
					for in := range view.OpenInputs(w.ID) {
						if calls.IsAwaited(view, in.ID()) {
							id := ulid.Make().String()
							n.submit(&calls.RespondInput{RequestID: id, Input: in.ID().String(), Value: state.Value{Data: []byte(`"` + id + `"`)}})
						}
					}
				}
			}
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	return sync.OnceFunc(func() { close(done); wg.Wait() })
}

// checkInputAnswers compares the responses that processes received with the recorded ones.
func (n *nemesis) checkInputAnswers() {
	n.t.Helper()
	view := n.waitLeader().store.View()
	n.inputAnswers.Range(func(key, value any) bool {
		id, _ := state.ParseInputID(key.([2]string)[1])
		if in := view.Input(id); in == nil || in.Response == nil || string(in.Response.Value.Data) != value {
			n.t.Errorf("%v received %v, but %+v is recorded", key, value, in)
		}
		return true
	})
}
