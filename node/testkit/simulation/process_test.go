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
	"github.com/coflux-mesh/coflux/pyexec"
)

// simProcess is a simulated execution process, with the pipe to its node.
type simProcess struct {
	runner      *simRunner
	job         pyexec.Job
	host        pyexec.Caller
	effect      *effect
	dead        chan struct{} // closed when the process has exited
	ready       chan struct{}
	lastRequest int64 // the number of its latest request

	mu     sync.Mutex // guards the fields below
	outbox []func()
	ended  bool
	killed bool
	fenced bool
	final  bool // a result was delivered
}

// end terminates the process. The node detects that through the pipe.
func (b *simProcess) end(killed, fenced bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return
	}
	b.ended, b.killed, b.fenced = true, killed, fenced
	b.runner.node.c.effects.finish(b.effect, b.runner.node.c.clock(), killed)
	close(b.dead)
}

func (b *simProcess) isDead() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ended
}

func (b *simProcess) kill(fenced bool) { b.end(true, fenced) }

// send writes a line to the node.
func (b *simProcess) send(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.outbox = append(b.outbox, f)
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// next returns the next line. eof is true if the process was killed, or has exited and all its
// lines were read.
func (b *simProcess) next() (line func(), eof bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.killed || (b.ended && len(b.outbox) == 0) {
		return nil, true
	}
	if len(b.outbox) > 0 {
		line = b.outbox[0]
		b.outbox = b.outbox[1:]
	}
	return line, false
}

// readLoop is the node's reader of the process's pipe. It blocks while the node is frozen.
func (b *simProcess) readLoop() {
	n := b.runner.node
	for {
		if !n.c.simNet.waitThawed(n.exited, n.name) {
			return
		}
		line, eof := b.next()
		switch {
		case eof:
			b.reportExit()
			return
		case line != nil:
			line()
		default:
			select {
			case <-b.ready:
			case <-b.dead:
			case <-n.exited:
				return
			}
		}
	}
}

// reportExit notifies the node that the process has exited.
func (b *simProcess) reportExit() {
	r := b.runner
	r.mu.Lock()
	if r.processes[b.job.ExecutionID] == b {
		delete(r.processes, b.job.ExecutionID)
	}
	nodeExited := r.exited
	r.mu.Unlock()
	b.mu.Lock()
	lost := b.fenced && !b.final
	b.mu.Unlock()
	switch {
	case nodeExited:
	case lost:
		b.host.Lost()
	default:
		b.host.Terminated()
	}
}

func (b *simProcess) main() {
	arg := ""
	if len(b.job.Arguments) > 0 {
		_ = json.Unmarshal(b.job.Arguments[0].Value, &arg)
	}
	value, err := b.runner.node.c.programs[b.job.Target](b, arg)
	outcome := value
	if err != nil {
		outcome = "!" + err.Error()
	}
	b.runner.node.c.effects.setOutcome(b.effect, outcome)
	b.send(func() {
		b.mu.Lock()
		b.final = true
		b.mu.Unlock()
		if err != nil {
			b.host.Result(pyexec.Result{Error: &pyexec.Error{Type: "Error", Message: err.Error()}})
			return
		}
		text, _ := json.Marshal(value)
		v := pyexec.Inline(text)
		b.host.Result(pyexec.Result{Value: &v})
	})
	b.sleep(5 * time.Millisecond) // the process exits shortly after its last message
	b.end(false, false)
}

// sleep simulates work. If the process is killed in the meantime, the process does not continue.
func (b *simProcess) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-b.dead:
		runtime.Goexit()
	}
}

// receive waits for a reply from the node.
func receive[T any](b *simProcess, ch <-chan T) T {
	select {
	case v := <-ch:
		return v
	case <-b.dead:
		runtime.Goexit()
	}
	panic("unreachable")
}

// submit calls a target and returns the handle.
func (b *simProcess) submit(target, arg string) (string, error) {
	return b.submitDelayed(0, target, arg)
}

func (b *simProcess) submitDelayed(delay time.Duration, target, arg string) (string, error) {
	return b.submitWith(withOptions(map[string]any{"delay": delay.Milliseconds()}), target, arg)
}

// submitWithRetries calls a target that is retried up to the given number of times if it fails.
func (b *simProcess) submitWithRetries(times int, target, arg string) (string, error) {
	return b.submitWith(withOptions(map[string]any{"retries": pyexec.Retries{Limit: &times, BackoffMaxMS: 50}}), target, arg)
}

// withOptions returns a request with options, encoded as Python encodes them.
func withOptions(options map[string]any) pyexec.SubmitRequest {
	text, _ := json.Marshal(options)
	return pyexec.SubmitRequest{Options: text}
}

// submitWith calls a target with options.
func (b *simProcess) submitWith(req pyexec.SubmitRequest, target, arg string) (string, error) {
	b.lastRequest++
	text, _ := json.Marshal(arg)
	req.Number, req.Module, req.Target, req.Arguments = b.lastRequest, "m", target, []pyexec.Value{pyexec.Inline(text)}
	req.Type = cmp.Or(req.Type, "task")
	type reply struct {
		id  string
		err error
	}
	ch := make(chan reply, 1)
	b.send(func() {
		b.host.Submit(req, func(r pyexec.SubmitReply, err error) { ch <- reply{r.ExecutionID, err} })
	})
	resp := receive(b, ch)
	return resp.id, resp.err
}

// waitAny waits for the first of several executions. A negative timeout waits forever, and 0 polls.
func (b *simProcess) waitAny(timeout time.Duration, handles ...string) (*pyexec.Outcome, error) {
	return b.waitAnyWith(pyexec.SelectRequest{}, timeout, handles...)
}

// waitOrSuspend is like waitAny, but on timeout it suspends the execution and does not return.
func (b *simProcess) waitOrSuspend(timeout time.Duration, handles ...string) (*pyexec.Outcome, error) {
	return b.waitAnyWith(pyexec.SelectRequest{Suspend: true}, timeout, handles...)
}

// waitAnyWith is like waitAny, with options.
func (b *simProcess) waitAnyWith(req pyexec.SelectRequest, timeout time.Duration, handles ...string) (*pyexec.Outcome, error) {
	b.lastRequest++
	req.Number = b.lastRequest
	for _, h := range handles {
		req.Handles = append(req.Handles, pyexec.Handle{Type: "execution", ID: h})
	}
	if timeout >= 0 {
		ms := pyexec.Millis(timeout.Milliseconds())
		req.Timeout = &ms
	}
	type reply struct {
		out *pyexec.Outcome
		err error
	}
	ch := make(chan reply, 1)
	b.send(func() {
		b.host.Select(req, func(o *pyexec.Outcome, err error) { ch <- reply{o, err} })
	})
	resp := receive(b, ch)
	if o := resp.out; o != nil {
		r := observedOutcome{reader: b.job.ExecutionID, execution: handles[o.Winner], status: o.Status}
		if o.Value != nil {
			r.value = string(o.Value.Value)
		}
		l := b.runner.node.c.effects
		l.mu.Lock()
		l.observed = append(l.observed, r)
		l.mu.Unlock()
	}
	return resp.out, resp.err
}

// call submits and waits. Any outcome other than a value is returned as an error.
func (b *simProcess) call(target, arg string) (string, error) {
	id, err := b.submit(target, arg)
	if err != nil {
		return "", err
	}
	return b.result(id)
}

// result waits for one execution.
func (b *simProcess) result(id string) (string, error) {
	out, err := b.waitAny(-1, id)
	if err != nil {
		return "", err
	}
	return outcomeText(out)
}

func outcomeText(out *pyexec.Outcome) (value string, err error) {
	switch {
	case out.Status == pyexec.StatusError:
		return "", fmt.Errorf("child: %s", out.Error.Message)
	case out.Status != pyexec.StatusOK:
		return "", fmt.Errorf("child: %s", out.Status)
	}
	return value, json.Unmarshal(out.Value.Value, &value)
}

// newProgramRand returns a random number generator for a process, derived from seed.
func newProgramRand(seed string) *rand.Rand {
	h := xxhash.Sum64String(seed)
	return rand.New(rand.NewPCG(h, h))
}
