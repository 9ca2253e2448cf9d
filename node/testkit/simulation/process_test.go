package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// simProcess is a simulated execution process, with the pipe to its node.
type simProcess struct {
	runner      *simRunner
	job         protocol.Job
	host        protocol.Caller
	effect      *effect
	dead        chan struct{} // closed when the process has exited
	ready       chan struct{}
	lastRequest int64 // the number of its latest request

	mu              sync.Mutex // guards the fields below
	outbox          []func()
	ended           bool
	killed          bool
	fenced          bool
	resultDelivered bool          // a result was delivered
	resumed         chan struct{} // nil unless it is paused
	pauseTimer      *time.Timer
}

// end terminates the process. The node detects that through the pipe.
func (p *simProcess) end(killed, fenced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	p.ended, p.killed, p.fenced = true, killed, fenced
	if p.resumed != nil {
		p.pauseTimer.Stop()
	}
	p.runner.node.c.effects.finish(p.effect, p.runner.node.c.clock(), killed)
	p.runner.node.c.effects.recordDeath(p.effect, p.runner.node.c.clock())
	close(p.dead)
}

// lock takes a lock that the other attempts of its step need too.
func (p *simProcess) lock() { p.runner.node.c.effects.recordLock(p.effect) }

// expire pauses the process, or kills it if it may not be paused.
func (p *simProcess) expire() {
	limit := p.runner.pauseLimit(p)
	if !p.job.Pausable || limit <= 0 {
		p.kill(true)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended && p.resumed == nil {
		p.resumed = make(chan struct{})
		p.runner.node.c.effects.finish(p.effect, p.runner.node.c.clock(), false)
		p.pauseTimer = time.AfterFunc(limit, func() { p.kill(true) })
	}
}

func (p *simProcess) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended && p.resumed != nil {
		p.pauseTimer.Stop()
		close(p.resumed)
		p.resumed = nil
		p.runner.node.c.effects.recordResume(p.effect)
	}
}

func (p *simProcess) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.ended && p.resumed != nil
}

// awaitResume blocks while the process is paused. It does not return if the process is killed.
func (p *simProcess) awaitResume() {
	p.mu.Lock()
	resumed := p.resumed
	p.mu.Unlock()
	if resumed != nil {
		receive(p, resumed)
	}
}

func (p *simProcess) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

func (p *simProcess) kill(fenced bool) { p.end(true, fenced) }

// send writes a line to the node.
func (p *simProcess) send(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outbox = append(p.outbox, f)
	select {
	case p.ready <- struct{}{}:
	default:
	}
}

// next returns the next line. eof is true if the process was killed, or has exited and all its
// lines were read.
func (p *simProcess) next() (line func(), eof bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.killed || (p.ended && len(p.outbox) == 0) {
		return nil, true
	}
	if len(p.outbox) > 0 {
		line = p.outbox[0]
		p.outbox = p.outbox[1:]
	}
	return line, false
}

// readLoop is the node's reader of the process's pipe. It blocks while the node is frozen.
func (p *simProcess) readLoop() {
	n := p.runner.node
	for {
		if !n.c.simNet.waitThawed(n.exited, n.name) {
			return
		}
		line, eof := p.next()
		switch {
		case eof:
			p.reportExit()
			return
		case line != nil:
			line()
		default:
			select {
			case <-p.ready:
			case <-p.dead:
			case <-n.exited:
				return
			}
		}
	}
}

// reportExit notifies the node that the process has exited.
func (p *simProcess) reportExit() {
	r := p.runner
	r.mu.Lock()
	if r.processes[p.job.ExecutionID] == p {
		delete(r.processes, p.job.ExecutionID)
	}
	nodeExited := r.exited
	r.mu.Unlock()
	p.mu.Lock()
	lost := p.fenced && !p.resultDelivered
	p.mu.Unlock()
	switch {
	case nodeExited:
	case lost:
		p.host.Lost()
	default:
		p.host.Terminated()
	}
}

func (p *simProcess) main() {
	arg := ""
	if len(p.job.Arguments) > 0 {
		_ = json.Unmarshal(p.job.Arguments[0].Value, &arg)
	}
	value, err := p.runner.node.c.programs[p.job.Target](p, arg)
	outcome := value
	if err != nil {
		outcome = "!" + err.Error()
	}
	p.runner.node.c.effects.setOutcome(p.effect, outcome)
	p.send(func() {
		p.mu.Lock()
		p.resultDelivered = true
		p.mu.Unlock()
		if err != nil {
			p.host.Result(protocol.Result{Error: &protocol.Error{Type: "Error", Message: err.Error()}})
			return
		}
		data, _ := json.Marshal(value)
		v := protocol.Inline(data)
		p.host.Result(protocol.Result{Value: &v})
	})
	p.sleep(5 * time.Millisecond) // the process exits shortly after its last message
	p.end(false, false)
}

// sleep simulates work. It does not return if the process is killed in the meantime.
func (p *simProcess) sleep(d time.Duration) {
	select {
	case <-time.After(d):
		p.awaitResume()
	case <-p.dead:
		runtime.Goexit()
	}
}

// receive waits for a reply from the node.
func receive[T any](p *simProcess, ch <-chan T) T {
	select {
	case v := <-ch:
		p.awaitResume()
		return v
	case <-p.dead:
		runtime.Goexit()
	}
	panic("unreachable")
}

// submit calls a target and returns the handle.
func (p *simProcess) submit(target, arg string) (string, error) {
	return p.submitDelayed(0, target, arg)
}

func (p *simProcess) submitDelayed(delay time.Duration, target, arg string) (string, error) {
	return p.submitWith(withOptions(map[string]any{"delay": delay.Milliseconds()}), target, arg)
}

// submitWithRetries calls a target that is retried up to the given number of times if it fails.
func (p *simProcess) submitWithRetries(limit int, target, arg string) (string, error) {
	return p.submitWith(withOptions(map[string]any{"retries": protocol.Retries{Limit: &limit, BackoffMaxMS: 50}}), target, arg)
}

// withOptions returns a request with options, encoded as Python encodes them.
func withOptions(options map[string]any) protocol.SubmitRequest {
	data, _ := json.Marshal(options)
	return protocol.SubmitRequest{Options: data}
}

// submitWith calls a target with options.
func (p *simProcess) submitWith(req protocol.SubmitRequest, target, arg string) (string, error) {
	p.lastRequest++
	data, _ := json.Marshal(arg)
	req.Number, req.Module, req.Target, req.Arguments = p.lastRequest, "m", target, []protocol.Value{protocol.Inline(data)}
	req.Type = cmp.Or(req.Type, "task")
	type reply struct {
		id  string
		err error
	}
	ch := make(chan reply, 1)
	p.send(func() {
		p.host.Submit(req, func(r protocol.SubmitReply, err error) { ch <- reply{r.ExecutionID, err} })
	})
	resp := receive(p, ch)
	return resp.id, resp.err
}

// waitAny waits for the first of several executions. A negative timeout waits forever, and 0 polls.
func (p *simProcess) waitAny(timeout time.Duration, handles ...string) (*protocol.Outcome, error) {
	return p.waitAnyWith(protocol.SelectRequest{}, timeout, handles...)
}

// waitOrSuspend is like waitAny, but on timeout it suspends the execution and does not return.
func (p *simProcess) waitOrSuspend(timeout time.Duration, handles ...string) (*protocol.Outcome, error) {
	return p.waitAnyWith(protocol.SelectRequest{Suspend: true}, timeout, handles...)
}

// waitAnyWith is like waitAny, with options.
func (p *simProcess) waitAnyWith(req protocol.SelectRequest, timeout time.Duration, handles ...string) (*protocol.Outcome, error) {
	p.lastRequest++
	req.Number = p.lastRequest
	for _, h := range handles {
		req.Handles = append(req.Handles, protocol.Handle{Type: "execution", ID: h})
	}
	if timeout >= 0 {
		ms := protocol.Millis(timeout.Milliseconds())
		req.Timeout = &ms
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
	if o := resp.out; o != nil {
		r := observedOutcome{reader: p.job.ExecutionID, execution: handles[o.Winner], status: o.Status}
		if o.Value != nil {
			r.value = string(o.Value.Value)
		}
		l := p.runner.node.c.effects
		l.mu.Lock()
		l.observed = append(l.observed, r)
		l.mu.Unlock()
	}
	return resp.out, resp.err
}

// call submits and waits. Any outcome other than a value is returned as an error.
func (p *simProcess) call(target, arg string) (string, error) {
	id, err := p.submit(target, arg)
	if err != nil {
		return "", err
	}
	return p.result(id)
}

// result waits for one execution.
func (p *simProcess) result(id string) (string, error) {
	out, err := p.waitAny(-1, id)
	if err != nil {
		return "", err
	}
	return outcomeText(out)
}

func outcomeText(out *protocol.Outcome) (value string, err error) {
	switch {
	case out.Status == protocol.StatusError:
		return "", fmt.Errorf("child: %s", out.Error.Message)
	case out.Status != protocol.StatusOK:
		return "", fmt.Errorf("child: %s", out.Status)
	}
	return value, json.Unmarshal(out.Value.Value, &value)
}

// newProgramRand returns a random number generator for a process, derived from seed.
func newProgramRand(seed string) *rand.Rand {
	h := xxhash.Sum64String(seed)
	return rand.New(rand.NewPCG(h, h))
}
