package replay_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/migrate"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// process stands in for both Python and the agent: it interprets a function, and drives its Attempt.
type process struct {
	w         *world
	execution *state.Execution
	id, call  string
	hasEffect bool
	history   *calls.History
	attempt   *replay.Attempt
	threads   []*thread
	number    int64          // of the latest request
	counts    map[string]int // of equal calls
	// unanswered is the number of requests for whose replies the function waits before it returns.
	unanswered int
	maps       []string // the targets of the maps that have items to submit
	// outbox decides the requests in order, and inbox delivers their replies in order.
	outbox, inbox []func()
	// offers is nil unless it replays calls. deferred joins the outbox once the accepted ones are recorded.
	offers   *replay.Offers
	deferred []func()
	calls    int // those that await their replies
	// callTimer and heldOperation are set while their timers run.
	callTimer     bool
	heldOperation *replay.Operation
	ended         bool
}

type thread struct {
	rest []statement
	// feed submits the next item of the thread's map. It is nil if there is none.
	feed func()
	// waiting returns the action that ends the current statement, or nil if it cannot end yet.
	waiting func() func()
}

var null = state.Value{Data: []byte("null")}

func newProcess(w *world, e *state.Execution) *process {
	v, body := w.store.View(), w.code[e.Target]
	p := &process{w: w, execution: e, id: e.ID().String(), call: formatCall(e.Target, v.Step(e.ID().StepID()).Arguments), hasEffect: body == "",
		history: calls.HistoryOf(v, e), threads: parseThreads(body), counts: map[string]int{}}
	p.log("starts")
	if e.Step == 1 {
		p.history.Strict = w.strict
		p.history.NoExemption = w.strict && !w.oldDefaults
		p.save(calls.Observed{Strict: &w.strict, NoExemption: p.history.NoExemption})
	}
	migrated, record := migrate.History(p.history)
	if len(record) > 0 && !w.beforeUpgrade {
		p.save(calls.Observed{List: record})
	}
	p.attempt = replay.New(e.Run, e.Target, migrated)
	if v.Step(e.ID().StepID()).Durable && !strings.HasSuffix(e.Target, "_key") {
		p.offers = replay.NewOffers(e.Step, p.history)
		p.syncOffers()
	}
	if strings.HasSuffix(e.Target, "_key") {
		p.claim(strings.Trim(strings.TrimPrefix(p.call, e.Target), "()"))
	}
	return p
}

// claim keeps the function from starting until it owns a key.
func (p *process) claim(key string) {
	p.ended, p.outbox = true, append(p.outbox, func() {
		reply := p.w.commit(&once.ClaimOnce{Session: session, Execution: p.id, Key: key})[0]
		p.ended = reply.As[once.ClaimResponse]().Response.Key == ""
		if reply.Err != nil {
			p.end(state.Result{Type: state.ResultError, Error: &state.Error{Type: "coflux._errors.EffectUnknown"}})
		}
	})
}

func (p *process) log(event string) { p.w.t.Logf("%s %s %s", p.id, p.call, event) }

// actions returns what the process can do next.
func (p *process) actions() (actions []func()) {
	next := func(queue *[]func()) {
		if len(*queue) > 0 {
			actions = append(actions, func() {
				first := (*queue)[0]
				*queue = (*queue)[1:]
				first()
			})
		}
	}
	if next(&p.outbox); p.ended {
		return actions
	}
	next(&p.inbox)
	if !slices.ContainsFunc(p.threads, func(t *thread) bool { return t.waiting != nil || len(t.rest) > 0 }) && p.unanswered == 0 {
		return append(actions, p.succeed)
	}
	for _, t := range p.threads {
		if t.feed != nil {
			actions = append(actions, t.feed)
		}
		if t.waiting != nil {
			if resume := t.waiting(); resume != nil {
				actions = append(actions, func() { t.waiting = nil; resume() })
			}
		} else if len(t.rest) > 0 {
			actions = append(actions, func() { p.execute(t) })
		}
	}
	return actions
}

// timeouts returns the expiry of each timer that is running.
func (p *process) timeouts() (actions []func()) {
	if p.callTimer && !p.ended {
		actions = append(actions, func() {
			p.callTimer = false
			p.apply(p.attempt.CallTimeout())
		})
	}
	if o := p.heldOperation; o != nil && !p.ended {
		actions = append(actions, func() {
			p.heldOperation = nil
			p.apply(replay.Decision{Stop: p.attempt.OperationTimeout(o, false)})
		})
	}
	return actions
}

func (p *process) execute(t *thread) {
	s := t.rest[0]
	t.rest = t.rest[1:]
	p.number++
	switch s.name {
	case "pass":
	case "guard":
		if slices.ContainsFunc(p.w.code.purposesOf(t.rest[0]), p.w.hasHappened) {
			p.log("skips the rest of a thread")
			t.rest = nil
		}
	case "fail":
		p.fail()
	case "refuse":
		p.end(state.Result{Type: state.ResultError, Error: &state.Error{Type: "coflux._errors.EffectRefused"}, Reason: state.ReasonEffectRefused.Text()})
	case "doubt":
		p.end(state.Result{Type: state.ResultError, Error: &state.Error{Type: "coflux._errors.EffectUnknown"}, Reason: state.ReasonEffectUnknown.Text()})
	case "key":
		p.save(calls.Observed{KeyRead: true})
	case "ask":
		p.awaitInput(t, s, &calls.SubmitInput{Session: session, Execution: p.id, Number: p.number, Key: s.argument, Template: s.argument, Ordinal: 1})
	case "wait", "expire":
		r := &calls.AwaitEvent{EventCall: calls.EventCall{Session: session, Execution: p.id, Number: p.number, Key: s.argument, Call: s.argument + "#0"},
			SkipBefore: math.MaxInt}
		p.awaitInput(t, s, r)
	default:
		p.callFunction(t, s)
	}
}

// await blocks a thread, and returns the callback for the reply to its request. Once that has arrived,
// resume is as in thread.waiting.
func (p *process) await[R any](t *thread, resume func(R) func()) func(core.ReplyOf[R]) {
	t.waiting = func() func() { return nil }
	p.unanswered++
	return func(reply core.ReplyOf[R]) {
		p.unanswered--
		if reply.Err != nil {
			p.w.t.Fatalf("%s received an error: %v", p.id, reply.Err)
		}
		t.waiting = func() func() { return resume(reply.Response) }
	}
}

// callFunction makes the calls of a statement. A map submits its later items at any time.
func (p *process) callFunction(t *thread, s statement) {
	items, mapID := s.items(), ""
	if len(items) > 1 {
		mapID = s.name + " " + s.argument // as in a thread, where the first item identifies it
	}
	var calls []*thread // each waits for one result
	submit := func() {
		calls = append(calls, &thread{})
		p.submit(calls[len(calls)-1], statement{s.mode, s.name, items[len(calls)-1]}, mapID, len(calls) > 1)
	}
	if submit(); len(items) > 1 {
		p.maps = append(p.maps, s.name)
		t.feed = func() {
			p.number++
			if submit(); len(calls) == len(items) {
				i := slices.Index(p.maps, s.name)
				t.feed, p.maps = nil, slices.Delete(p.maps, i, i+1)
			}
		}
	}
	var await func(item int)
	await = func(item int) {
		t.waiting = func() func() {
			if item >= len(calls) || calls[item].waiting() == nil {
				return nil
			}
			return func() {
				if calls[item].waiting()(); s.mode == "first" {
					t.feed = nil
				} else if item+1 < len(items) {
					await(item + 1)
				}
			}
		}
	}
	await(0)
}

func (p *process) submit(t *thread, s statement, mapID string, continuesMap bool) {
	r := &calls.SubmitStep{Session: session, Parent: p.id, Number: p.number, Module: cmp.Or(p.w.modules[s.name], "m"), Target: s.name, Type: typeOf(s.name),
		Arguments: []state.Value{{Data: []byte(strconv.Quote(s.argument))}}, Once: strings.HasSuffix(s.name, "_once")}
	r.Durable = r.Type == state.TypeWorkflow
	r.FormerModule = state.FormerModule(p.history.Moved, r.Module, r.Target)
	key := formatCall(r.Target, r.Arguments)
	r.Equal, r.Replay.Call = p.counts[key], fmt.Sprintf("%s#%d", key, p.counts[key])
	r.Identity = &query.CallIdentity{Call: r.Replay.Call}
	if r.Replay.Map = state.NoMap; continuesMap {
		r.Replay.Map = mapID
	}
	p.counts[key]++
	for _, o := range p.history.Observations {
		if o.Call == r.Replay.Call {
			r.Replay.Execution = o.Key
		}
	}
	done := p.await(t, func(response calls.StepResponse) func() {
		id, _ := state.ParseExecutionID(response.ExecutionID)
		switch result := query.Outcome(p.w.store.View(), id); {
		case result == nil:
			return nil
		case result.Type == state.ResultValue:
			return func() {}
		case p.attempt.StopsWith(result):
			return func() { p.end(*result) }
		}
		return func() {
			if p.observe(state.Observation{Kind: state.ObservedFailure, Key: response.ExecutionID, Call: r.Replay.Call}); s.mode != "try" {
				p.fail()
			}
		}
	})
	isSimple := mapID == "" && !r.Once && p.w.code[s.name] == "" && !strings.HasSuffix(s.name, "_key")
	if isSimple && p.w.inline {
		r.Inline = p.w.random.IntN(4) > 0 // so attempts differ in the option
		done = p.runInline(r, done)
	}
	hints := replay.CallHints{Keyed: strings.HasSuffix(s.name, "_key"), Ahead: p.ahead(), Sized: true, Map: mapID, ContinuesMap: continuesMap, Threaded: len(p.threads) > 1}
	c := &replay.Call{SubmitStep: r, CallHints: hints}
	c.Done = func(reply core.ReplyOf[calls.StepResponse]) {
		p.calls--
		p.advanceOffers(reply.Response.ExecutionID)
		done(reply)
	}
	p.calls++
	if !p.acceptOffer(c) {
		p.apply(p.attempt.Call(c))
	}
}

// runInline returns a callback that runs the attempts of a call which the leader leaves to this process. An
// attempt may commit its start first.
func (p *process) runInline(
	r *calls.SubmitStep, done func(core.ReplyOf[calls.StepResponse]),
) func(core.ReplyOf[calls.StepResponse]) {
	return func(reply core.ReplyOf[calls.StepResponse]) {
		next := reply.Response.Inline
		if next == nil || !next.Run {
			done(reply)
			return
		}
		record := calls.RecordInline{Session: session, Call: *r, Attempt: next.Attempt}
		if p.w.random.IntN(2) == 0 {
			start := record
			start.KeyRead = true
			p.outbox = append(p.outbox, func() { p.w.ok(&start) })
		}
		record.Report = &executions.ReportResult{Result: state.Result{Type: state.ResultValue, Value: &null}}
		p.outbox = append(p.outbox, func() {
			p.noteEffect(formatCall(r.Target, r.Arguments))
			response := p.w.ok(&record)
			if p.w.random.IntN(2) == 0 {
				response = p.w.ok(&record) // its reply was lost
			}
			p.inbox = append(p.inbox, func() { done(core.ReplyOf[calls.StepResponse]{Response: response}) })
		})
	}
}

func (p *process) ahead() []string { return slices.Compact(slices.Sorted(slices.Values(p.maps))) }

// awaitInput asks a question or waits for an event. The outside world responds at a later step.
func (p *process) awaitInput(t *thread, s statement, r core.Request) {
	w := p.w
	resume := p.await(t, func(response calls.InputResponse) func() {
		return func() {
			switch id, _ := state.ParseInputID(response.InputID); {
			case w.store.View().Input(id).Response != nil:
				return
			case s.name == "expire":
				p.observe(state.Observation{Kind: state.ObservedEmpty, Key: "timeout " + response.InputID})
				return
			case s.name == "ask":
				w.ok(&calls.RespondInput{RequestID: w.requestID(), Input: response.InputID, Value: null})
			default:
				for w.store.View().Input(id).Response == nil { // an abandoned wait of another step may come first
					w.ok(&calls.SendEvent{RequestID: w.requestID(), Workspace: w.workspace, Key: s.argument, Value: null})
				}
				w.ok(&calls.ConsumeEvent{Session: session, Execution: p.id, Input: response.InputID})
			}
			p.noteEffect(s.name + "(" + s.argument + ")")
		}
	})
	done := func(reply core.Reply) {
		if wait, ok := r.(*calls.AwaitEvent); ok {
			input := calls.InputResponse{InputID: reply.To(wait).Response.InputID}
			reply.Response = core.NewResponse(input)
		}
		resume(reply.As[calls.InputResponse]())
	}
	hints := replay.OperationHints{Ahead: p.ahead(), Sized: true, Blocks: len(p.threads) == 1}
	p.apply(p.attempt.Operation(&replay.Operation{Request: r, OperationHints: hints, Done: done}))
}

func (p *process) noteEffect(effect string) {
	p.log("has the effect " + effect)
	p.w.effects = append(p.w.effects, effect)
}

// apply carries out a decision.
func (p *process) apply(d replay.Decision) {
	for _, r := range d.Send {
		switch r := r.(type) {
		case *replay.Call:
			done := func(reply core.Reply) { r.Done(reply.To(r.SubmitStep)) }
			p.send(r.SubmitStep, done, func(reply core.Reply) replay.Decision {
				return p.attempt.CallReply(r, reply.To(r.SubmitStep))
			})
		case *replay.Operation:
			p.send(r.Request, r.Done, func(reply core.Reply) replay.Decision {
				return replay.Decision{Stop: replay.OperationReply(reply)}
			})
		}
	}
	if d.CallTimer != replay.TimerUnchanged {
		p.callTimer = d.CallTimer != replay.TimerStopped
	}
	if d.OperationTimer != replay.TimerUnchanged {
		p.heldOperation = d.HeldOperation
	}
	if d.Warning != nil {
		p.w.warnings = append(p.w.warnings, d.Warning)
	}
	if d.Stop != nil {
		p.log(fmt.Sprintf("stops at a conflict of kind %d", d.Stop.Kind))
		p.w.stops, p.w.stoppedRun = append(p.w.stops, d.Stop), p.execution.Run
		result := state.Result{Type: state.ResultError, Error: &state.Error{Type: query.ErrorNondeterminism, Message: p.w.describeStop(d.Stop), Retryable: new(false)}}
		if d.Stop.StopsCallers() {
			result.Reason = state.ReasonChangedCode.Text()
		}
		p.end(result)
	}
}

func (p *process) send(r core.Request, done func(core.Reply), decide func(core.Reply) replay.Decision) {
	p.enqueue(func() {
		reply := p.w.commit(r)[0]
		p.inbox = append(p.inbox, func() {
			d := decide(reply)
			if p.apply(d); !d.Held && d.Stop == nil {
				done(reply)
			}
		})
	})
}

// observe records an observation, unless the attempt replays it.
func (p *process) observe(o state.Observation) {
	if !slices.ContainsFunc(p.history.Observations, func(old state.Observation) bool { return old.Kind == o.Kind && old.Key == o.Key }) {
		o.ID, o.Request = p.history.NextID, p.number+1
		p.history.NextID++
		p.save(calls.Observed{Number: o.ID, List: []state.Observation{o}})
	}
}

func (p *process) save(o calls.Observed) {
	p.enqueue(func() { p.w.ok(&calls.SaveCheckpoints{Session: session, Execution: p.id, Observed: &o}) })
}

func (p *process) succeed() {
	p.attempt.LeaveMaps(p.ahead(), true, nil)
	if stop := p.attempt.Return(); stop != nil {
		p.apply(replay.Decision{Stop: stop})
		return
	}
	p.w.warnings = slices.AppendSeq(p.w.warnings, p.attempt.Warnings(true))
	p.end(state.Result{Type: state.ResultValue, Value: &null})
}

func (p *process) fail() {
	p.log("fails")
	p.end(state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
}

// crash ends the process at once. The requests that the leader has not decided are lost.
func (p *process) crash() {
	p.log("crashes")
	p.report(state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Crashed: true}})
}

func (p *process) end(result state.Result) {
	p.ended = true
	p.enqueue(func() { p.report(result) })
}

// report commits a result. The effect is atomic with it, so only a second call can repeat an effect.
func (p *process) report(result state.Result) {
	if p.hasEffect && result.Type == state.ResultValue {
		p.noteEffect(p.call)
	}
	p.w.ok(&executions.ReportResult{Session: session, Execution: p.id, Result: result})
}
