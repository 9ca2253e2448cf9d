package simulation

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// simExecution simulates user code: it calls, waits, cancels, raises or returns, as its argument
// specifies.
type simExecution struct {
	*simAgent
	id    string
	depth byte
	// recurrent means that the step runs again when it returns null.
	recurrent bool
	// durable means that the execution is resumed after it crashes. positional means that its calls
	// are identified by position.
	durable, positional bool
	rng                 *rand.Rand
	callsLeft           int // number of calls left to make
	number              int64
	children            []string
	callCounts          map[string]int               // number of calls made so far, by key
	calls               map[string]*calls.SubmitStep // keyed by the child ID in the reply
	awaitedChild        string                       // ID of the child being awaited
	blocked             bool
	sleepsUntil         int64 // when the retry of an inline call is due
	awaitingReply       bool
	request             core.Request
	onReply             func(core.Reply)
	inputUser           inputUser
	assetUser           assetUser
	checkpointRNG       *rand.Rand // random source for checkpoints
	variableRNG         *rand.Rand // random source for variables
	variableRequests    int64
}

func newSimExecution(a *simAgent, id string) *simExecution {
	e := execution(a.view(), id)
	step := a.view().Step(e.ID().StepID())
	arguments := step.Arguments[0].Data
	b := &simExecution{simAgent: a, id: id, calls: map[string]*calls.SubmitStep{}, depth: arguments[0], rng: rand.New(rand.NewPCG(binary.BigEndian.Uint64(arguments[1:]), uint64(2+e.Attempt)))}
	b.recurrent, b.durable, b.positional = step.Recurrent, step.Durable, a.view().Run(e.Run).Durable
	b.assetUser = assetUser{rng: rand.New(rand.NewPCG(binary.BigEndian.Uint64(arguments[1:]), uint64(2000+e.Attempt))), remaining: 2}
	b.checkpointRNG = rand.New(rand.NewPCG(binary.BigEndian.Uint64(arguments[1:]), uint64(3000+e.Attempt)))
	b.inputUser = inputUser{rng: rand.New(rand.NewPCG(binary.BigEndian.Uint64(arguments[1:]), uint64(1000+e.Attempt))), remaining: 2}
	b.variableRNG = rand.New(rand.NewPCG(binary.BigEndian.Uint64(arguments[1:]), uint64(5000+e.Attempt)))
	b.declareKeepLimits(e, binary.BigEndian.Uint64(arguments[1:]))
	if b.depth > 0 && (e.Attempt <= 3 || b.durable && e.Attempt <= 6) { // a history must terminate
		b.callsLeft = b.rng.IntN(3) + int(b.depth/3)
	}
	return b
}

// run continues until the execution blocks or ends.
func (b *simExecution) run() {
	for b.procs[b.id] == b && !b.awaitingReply && b.now >= b.sleepsUntil {
		switch {
		case b.request != nil:
			b.awaitingReply = true
			b.sendOnStream(b.request, func(r core.Reply) {
				b.awaitingReply, b.request = false, nil
				b.onReply(r)
			})
		case b.awaitedChild != "":
			if !b.pollOutcome() {
				return
			}
		case b.inputUser.awaitedInput != "":
			if !b.pollInput() {
				return
			}
		case b.maybeSaveCheckpoints():
		case b.maybeUseVariable():
		case b.maybeUseAssets():
		case !b.maybeUseInputs():
			b.next()
		}
	}
}

// next chooses the execution's next action.
func (b *simExecution) next() {
	n := b.rng.IntN(100)
	switch {
	case b.durable && !b.faultsDisabled && attempt(b.id) < 8 && b.rng.IntN(6) == 0:
		b.crash()
	case b.callsLeft > 0 && n < 60:
		b.callsLeft--
		b.makeCall()
	case len(b.children) > 0 && n < 75:
		b.awaitedChild = b.children[b.rng.IntN(len(b.children))]
	case len(b.children) > 0 && n < 80:
		child := b.children[b.rng.IntN(len(b.children))]
		b.request = &runs.CancelHandles{Session: b.session, Execution: b.id, Handles: []string{child, "Rnone:1:1"}}
		if b.rng.IntN(4) == 0 { // or any other execution, in any project
			b.request = &runs.CancelHandles{Session: b.session, Execution: b.id, Handles: []string{b.oracle.anyExecution(b.rng)}}
		}
		b.onReply = b.exitIfRefused
	case n < 83 && attempt(b.id) < maxSimSuspensions && !b.faultsDisabled:
		b.suspend()
	case n < 84 && !b.faultsDisabled:
		b.crash()
	case n < 86:
		failure := &state.Error{Type: "ValueError", Message: b.id}
		if b.rng.IntN(3) == 0 {
			retryable := b.rng.IntN(2) == 0
			failure.Retryable = &retryable
		}
		b.finish(state.Result{Type: state.ResultError, Error: failure})
	case n < 89:
		b.finish(state.Result{Type: state.ResultTimeout})
	case b.callsLeft == 0:
		data := []byte(b.id)
		if b.recurrent && b.rng.IntN(3) > 0 && attempt(b.id) < 6 || !b.recurrent && b.rng.IntN(20) == 0 {
			data = []byte("null")
		}
		value := &state.Value{Data: data}
		if string(data) != "null" && b.rng.IntN(3) == 0 {
			value.References = refsValue(b.randomChildren()).References
		}
		if string(data) != "null" {
			value.References = append(value.References, b.assetUser.randomRefs()...)
		}
		b.finish(state.Result{Type: state.ResultValue, Value: value})
	}
}

func (b *simExecution) makeCall() {
	if b.hasInlineCalls() && b.positional && b.rng.IntN(2) == 0 {
		b.makeInlineCall()
		return
	}
	b.number++
	t := simTargets[b.rng.IntN(len(simTargets))]
	r := &calls.SubmitStep{Session: b.session, Parent: b.id, Number: b.number, Module: t.Module, Target: t.Name, Type: t.Type,
		Arguments: []state.Value{program(b.depth-1, b.rng.Uint64())}, Options: state.Options{Requires: randomRequires(b.rng)}}
	r.Recurrent, r.Durable, r.Once = b.rng.IntN(5) == 0, b.rng.IntN(3) == 0, b.rng.IntN(4) == 0
	if b.rng.IntN(4) > 0 {
		randomizeMemo(r, b.depth-1, b.rng)
	}
	if len(b.children) > 0 && b.rng.IntN(3) == 0 {
		b.addHandleArgument(r)
	}
	if b.depth > 1 && !b.faultsDisabled && b.rng.IntN(6) == 0 {
		b.raceWithUser(r)
	}
	if b.rng.IntN(6) == 0 {
		r.Delay = int64(b.rng.IntN(200))
	}
	if b.rng.IntN(3) == 0 {
		r.Retries = b.randomRetries()
	}
	if b.rng.IntN(3) == 0 {
		r.Cache = randomCache(b.rng)
	}
	if b.rng.IntN(3) == 0 {
		r.Defer = randomParams(b.rng)
	}
	if b.positional && b.rng.IntN(2) == 0 { // pick from a small set of calls
		r.Type, r.Module, r.Target, r.Memo, r.Sent = state.TypeTask, "m", "a", nil, nil
		r.Arguments = []state.Value{program(b.depth-1, 1)}
	}
	r.SameNode = b.first && r.Type == state.TypeTask && r.Arguments[0].Data[1]%8 == 0 // only the first agent is guaranteed to be able to run everything eventually
	b.countIdenticalCalls(r)
	b.request = r
	b.onReply = func(reply core.Reply) {
		b.exitIfRefused(reply)
		b.children = append(b.children, reply.Response.IDs().ExecutionID)
		b.calls[reply.Response.IDs().ExecutionID] = r
	}
}

// exitIfRefused handles a reply. A refusal means that the mesh considers the execution finished, so
// the agent kills it.
func (b *simExecution) exitIfRefused(r core.Reply) {
	if r.Err != nil {
		delete(b.procs, b.id)
	}
}

// pollOutcome reads the outcome of the awaited execution, and reports whether there is one.
func (b *simExecution) pollOutcome() bool {
	id, _ := state.ParseExecutionID(b.awaitedChild)
	r := query.Outcome(b.view(), id)
	b.blocked = r == nil
	if r == nil {
		return false
	}
	last, want := b.oracle.outcome(b.awaitedChild)
	if got := resultText(r); got != want {
		b.failf("%s waited for %s and saw %s, but the oracle recorded %s", b.id, b.awaitedChild, got, want)
	}
	if r.Type == state.ResultValue && string(r.Value.Data) != last && string(r.Value.Data) != "null" {
		b.failf("%s waited for %s and got the value of %s", b.id, b.awaitedChild, r.Value.Data)
	}
	if r.Type.Failed() && !b.faultsDisabled && b.rng.IntN(3) == 0 {
		b.send(b.calls[b.awaitedChild], nil) // a long-delayed duplicate must not create another call
	}
	b.awaitedChild = ""
	return true
}

func (b *simExecution) finish(r state.Result) {
	delete(b.procs, b.id)
	b.results[b.id] = r
}
