package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// inputUser holds an execution's input state. It has its own random source, so that executions that
// request no input are unaffected.
type inputUser struct {
	rng          *rand.Rand
	remaining    int // number of inputs left to request
	inputs       []string
	awaitedInput string // ID of the input being awaited
}

// maybeUseInputs occasionally performs an input operation, and reports whether it did.
func (b *simExecution) maybeUseInputs() bool {
	user := &b.inputUser
	n := user.rng.IntN(100)
	switch {
	case user.remaining > 0 && n < 12:
		user.remaining--
		b.submitQuestion()
	case len(user.inputs) > 0 && n < 30:
		user.awaitedInput = user.inputs[user.rng.IntN(len(user.inputs))]
	case len(user.inputs) > 0 && n < 33 && !b.faultsDisabled:
		inputIDs := slices.Sorted(maps.Keys(b.oracle.inputs)) // from any run and project
		b.request = &runs.CancelHandles{Session: b.session, Execution: b.id, Handles: []string{"Rnone/i1", inputIDs[user.rng.IntN(len(inputIDs))]}}
		b.onReply = b.exitIfRefused
	default:
		return false
	}
	return true
}

func (b *simExecution) submitQuestion() {
	rng := b.inputUser.rng
	b.number++
	b.request = &calls.SubmitInput{Session: b.session, Execution: b.id, Number: b.number, Key: []string{"", "k", "k", "l"}[rng.IntN(4)],
		Template: []string{"a", "a", "a", "b"}[rng.IntN(4)], Title: fmt.Sprint(rng.IntN(2))}
	b.onReply = func(reply core.Reply) {
		if reply.Err != nil && reply.Err.Code == core.CodeInputMismatch {
			return
		}
		b.exitIfRefused(reply)
		if reply.Err == nil {
			b.inputUser.inputs = append(b.inputUser.inputs, reply.As[calls.InputResponse]().Response.InputID)
		}
	}
}

// pollInput reads the response that the execution waits for, and reports whether there is one. Like
// a leader, it records the wait.
func (b *simExecution) pollInput() bool {
	id, _ := state.ParseInputID(b.inputUser.awaitedInput)
	in := b.view().Input(id)
	b.blocked = in.Response == nil
	if b.blocked {
		if !b.view().HasDependency(b.id, b.inputUser.awaitedInput) {
			b.send(&calls.AddDependency{Session: b.session, Execution: b.id, On: []string{b.inputUser.awaitedInput}}, nil)
		}
		return false
	}
	if got, want := responseText(in), b.oracle.inputs[b.inputUser.awaitedInput].response; got != want {
		b.failf("%s waited for %s and saw %s, but the oracle recorded %s", b.id, b.inputUser.awaitedInput, got, want)
	}
	b.inputUser.awaitedInput = ""
	return true
}

// simResponder answers inputs, including those that are already answered.
type simResponder struct {
	*sim
	rng     *rand.Rand
	waiting bool
	request core.Request
}

func newSimResponder(s *sim, seed uint64) *simResponder {
	return &simResponder{sim: s, rng: rand.New(rand.NewPCG(seed, 3))}
}

// runActors lets every actor take a turn.
func (s *sim) runActors() {
	for _, u := range s.users {
		u.act()
	}
	s.responder.act()
	s.packer.act()
	s.assetCollector.act()
	s.leases.act()
	s.limiter.act()
	s.client.act()
	for _, a := range s.agents {
		a.act()
	}
}

func (s *sim) idle() bool {
	if len(s.inbox) > 0 || s.view().NextDue() != nil {
		return false
	}
	for range s.view().Sweeps() {
		return false
	}
	for range s.view().Holds() {
		return false
	}
	for _, a := range s.agents {
		if !a.idle() {
			return false
		}
	}
	for _, u := range s.users {
		if u.waiting {
			return false
		}
	}
	return s.oracle.unfinished() == ""
}

func (p *simResponder) act() {
	if p.waiting {
		return
	}
	if p.request == nil {
		input := p.findAwaitedInput()
		if !p.faultsDisabled && len(p.oracle.inputs) > 0 {
			input = ""
			if p.rng.IntN(4) == 0 {
				inputIDs := append(slices.Sorted(maps.Keys(p.oracle.inputs)), "Rnone/i1")
				input = inputIDs[p.rng.IntN(len(inputIDs))]
			}
		}
		if input == "" {
			return
		}
		at := p.now
		if !p.faultsDisabled && p.rng.IntN(10) == 0 {
			at -= int64(p.rng.IntN(1_200_000))
		}
		p.request = &calls.RespondInput{RequestID: randomULID(at, p.rng), Input: input, Value: state.Value{Data: fmt.Append(nil, p.rng.IntN(100))}}
		if p.rng.IntN(3) == 0 {
			p.request = &calls.DismissInput{RequestID: randomULID(at, p.rng), Input: input}
		}
	}
	p.waiting = true
	p.send(p.request, func(core.Reply) { p.waiting, p.request = false, nil })
}

// findAwaitedInput returns an awaited input, as users see it, or "" if there is none.
func (p *simResponder) findAwaitedInput() string {
	for _, workspace := range p.oracle.workspaceIDs() {
		for in := range p.view().OpenInputs(workspace) {
			if calls.IsAwaited(p.view(), in.ID()) {
				return in.ID().String()
			}
		}
	}
	return ""
}

// oracleInput is the oracle's model of an input.
type oracleInput struct {
	run, workspace string
	key, template  string
	response       string // "" while it is open
	request        string // the request that closed the input
	notified       bool   // the waiting execution was notified
	awaitedBy      map[string]bool
	submittedBy    []*oracleExec // only attempts of the step that has created it, in that workspace
}

func responseText(in *state.Input) string {
	switch {
	case in.Response == nil:
		return ""
	case in.Response.Value != nil:
		return in.Response.Type.String() + " " + string(in.Response.Value.Data)
	}
	return in.Response.Type.String()
}

func (o *oracle) submitInput(r *calls.SubmitInput, reply core.Reply) error {
	requester, code := o.authorize(r.Session, r.Execution)
	if requester != nil && requester.inputIDs[r.Number] != "" {
		if reply.Err != nil || reply.To(r).Response.InputID != requester.inputIDs[r.Number] {
			return fmt.Errorf("the same request already created or reused %s", requester.inputIDs[r.Number])
		}
		return nil
	}
	if err := expectRefusal(reply, code); err != nil && (code != "" || reply.Err.Code != core.CodeInputMismatch) || code != "" {
		return err
	}
	run := runOf(requester.id)
	existing := ""
	for w := requester.workspace; r.Key != "" && w != "" && existing == ""; w = o.workspaces[w].base {
		for id, in := range o.inputs {
			if in.run == run && in.workspace == w && in.key == r.Key {
				existing = id
			}
		}
	}
	want := existing
	switch {
	case existing != "" && o.inputs[existing].template != r.Template:
		return expectRefusal(reply, core.CodeInputMismatch)
	case reply.Err != nil:
		return errors.New("a valid input request was refused")
	case existing == "":
		n := 1
		for _, in := range o.inputs {
			if in.run == run {
				n++
			}
		}
		want = fmt.Sprintf("%s/i%d", run, n)
		o.inputs[want] = &oracleInput{run: run, workspace: requester.workspace, key: r.Key, template: r.Template, awaitedBy: map[string]bool{}}
	}
	stepOf := func(e *oracleExec) string { return e.workspace + e.id[:strings.LastIndex(e.id, ":")] }
	if in := o.inputs[want]; existing == "" || stepOf(in.submittedBy[0]) == stepOf(requester) {
		in.submittedBy = append(in.submittedBy, requester)
	}
	if reply.To(r).Response.InputID != want {
		return fmt.Errorf("the input is %s, want %s", reply.To(r).Response.InputID, want)
	}
	if requester.inputIDs == nil {
		requester.inputIDs = map[int64]string{}
	}
	requester.inputIDs[r.Number] = want
	return nil
}

// recordResponse records an answer or a dismissal.
func (o *oracle) recordResponse(input, request, response string, reply core.Reply, now int64) error {
	in := o.inputs[input]
	switch {
	case in == nil:
		return expectRefusal(reply, core.CodeNotFound)
	case in.response != "" && in.request == request && in.response[:5] == response[:5]:
		return expectRefusal(reply, "")
	case in.response != "":
		return expectRefusal(reply, core.CodeAlreadyResponded)
	case expired(request, now):
		return expectRefusal(reply, core.CodeExpired)
	}
	in.response, in.request = response, request
	return expectRefusal(reply, "")
}

// recordDependency records the inputs that an execution waits for.
func (o *oracle) recordDependency(r *calls.AddDependency, reply core.Reply) error {
	waiter, code := o.authorize(r.Session, r.Execution)
	if err := expectRefusal(reply, code); err != nil || code != "" {
		return err
	}
	for _, on := range r.On {
		if in := o.inputs[on]; in != nil && o.workspaces[in.workspace].project == o.workspaces[waiter.workspace].project {
			in.awaitedBy[waiter.id] = true
		}
	}
	return nil
}

// cancelInput records that an execution cancels an input request. It returns false if handle is not
// an input.
func (o *oracle) cancelInput(caller *oracleExec, handle string) bool {
	in := o.inputs[handle]
	if in != nil && in.response == "" && o.workspaces[in.workspace].project == o.workspaces[caller.workspace].project {
		in.response = "cancelled"
	}
	return in != nil
}

// compareInputs checks the inputs against the oracle's model.
func (o *oracle) compareInputs(t *turn, v *state.View) error {
	counts := map[string]int{}
	for id, want := range o.inputs {
		counts[want.run]++
		parsed, _ := state.ParseInputID(id)
		in := v.Input(parsed)
		if in == nil || in.Workspace != want.workspace || in.Key != want.key || in.Template != want.template || responseText(in) != want.response {
			return fmt.Errorf("input %s is %+v, want %+v", id, in, want)
		}
		if want.response != "" && !want.notified {
			if want.notified = slices.Contains(t.out.Events, core.Event{Kind: core.EventResponded, Input: parsed}); !want.notified {
				return fmt.Errorf("input %s has a response but no event was emitted", id)
			}
		}
		awaited := false
		for waiterID := range want.awaitedBy {
			e := o.execs[waiterID]
			for e.retry != nil {
				e = e.retry
			}
			awaited = awaited || e.result == ""
		}
		for _, submitter := range want.submittedBy {
			e := submitter
			for e.retry != nil {
				e = e.retry
			}
			awaited = awaited || (e.result == "" && e.recurrenceStart == submitter.recurrenceStart)
		}
		if got := calls.IsAwaited(v, parsed); got != awaited {
			return fmt.Errorf("IsAwaited(%s) = %v, want %v (awaited by %v)", id, got, awaited, want.awaitedBy)
		}
	}
	for _, workspace := range o.workspaceIDs() {
		for in := range v.OpenInputs(workspace) {
			if want := o.inputs[in.ID().String()]; want == nil || want.response != "" || want.workspace != workspace {
				return fmt.Errorf("input %s is listed as open in workspace %s, want %+v", in.ID(), workspace, want)
			}
		}
	}
	for run := range o.runs {
		if n := v.Run(run).Inputs; n != counts[run] {
			return fmt.Errorf("run %s has %d inputs, want %d", run, n, counts[run])
		}
	}
	return nil
}
