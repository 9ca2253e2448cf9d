package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
)

// agent runs executions on one of the nodes.
type agent struct {
	session, node string
	running       int
	serves        map[state.Class]bool
	silent        bool
	since         int64 // when it fell silent
}

// known is what the leader knows of the agents that it hears.
func (m *mesh) known() scheduler.Soft {
	m.soft.Sessions = map[string]scheduler.SoftSession{}
	for id, a := range m.agents {
		if !a.silent {
			m.soft.Sessions[id] = scheduler.SoftSession{Running: a.running, Serves: a.serves}
		}
	}
	m.soft.Silence = func(session string) int64 {
		if a := m.agents[session]; a != nil && a.silent {
			return m.now - a.since
		}
		return 0
	}
	return m.soft
}

// play is an execution that runs, and which of its calls it waits for.
type play struct {
	id       state.ExecutionID
	on       *agent
	flow     *flow
	call     *call // nil for a workflow
	stage    int
	requests int64
	open     int
	failed   *state.Error
	blocked  bool
}

// tell has agents do what an event of the scheduler says.
func (m *mesh) tell(e scheduler.Event) {
	switch e.Kind {
	case scheduler.EventAssigned:
		p := m.cast(e.Execution, m.agents[e.Session])
		m.playing[e.Execution.String()] = p
		p.on.running++
		m.at(m.now, func() error { return m.begin(p) })
	case scheduler.EventAbort:
		m.over(e.Execution)
	case scheduler.EventFinished:
		m.over(e.Execution)
		step := m.store.View().Step(e.Execution.StepID())
		if step == nil || step.Parent == "" {
			return
		}
		first := state.ExecutionID{Run: step.Run, Step: step.Number, Attempt: 1}
		if p, result := m.playing[step.Parent], scheduler.Outcome(m.store.View(), first); p != nil && result != nil {
			if p.open--; result.Error != nil {
				p.failed = result.Error
			}
			if p.open == 0 {
				m.at(m.now, func() error { return m.goOn(p) })
			}
		}
	}
}

// over notes that nothing of an execution runs any more.
func (m *mesh) over(id state.ExecutionID) {
	if p := m.playing[id.String()]; p != nil {
		delete(m.playing, id.String())
		if !p.blocked {
			p.on.running--
		}
	}
}

func (m *mesh) cast(id state.ExecutionID, on *agent) *play {
	step := m.store.View().Step(id.StepID())
	p := &play{id: id, on: on}
	for i := range flows {
		if f := &flows[i]; f.module == step.Module {
			if f.name == step.Target {
				p.flow = f
			}
			for j := range f.calls {
				if c := &f.calls[j]; c.task == step.Target && step.Type == state.TypeTask {
					p.flow, p.call = f, c
				}
			}
		}
	}
	return p
}

// begin runs a task to its end, or a workflow to its first call.
func (m *mesh) begin(p *play) error {
	if p.call == nil {
		return m.workflow(p)
	}
	lasts := m.about(p.call.lasts)
	if err := m.extend(p); err != nil {
		return err
	}
	var fails *state.Error
	number := m.store.View().Step(p.id.StepID()).Number
	if m.random.Float64() < p.call.fails || p.call.items == 5000 && p.call.error != "" && slices.Contains([]int{9, 871, 1400, 1401, 3302, 4990}, number) {
		fails = raised(p.flow, p.call.task, p.call.error)
	}
	if p.call.metric != "" {
		m.record(p, lasts)
	}
	if p.call.items < 100 {
		m.print(p, m.now, 1, fmt.Sprintf("%s: begun", p.call.task))
	}
	m.work(p, lasts, func() error {
		if fails != nil {
			m.print(p, m.now, 5, fails.Message)
		}
		return m.finish(p, fails, `"ok"`)
	})
	return nil
}

// extend gives an execution the long lease that it asks for.
func (m *mesh) extend(p *play) error {
	if m.store.View().Step(p.id.StepID()).Lease == 0 {
		return nil
	}
	_, err := m.decide(&scheduler.ExtendLease{Session: p.on.session, Execution: p.id.String()})
	return err
}

// work has something done after a time, unless the execution was ended meanwhile. What the node does at the end of the sample is finished by then.
func (m *mesh) work(p *play, lasts int64, do func() error) {
	when := m.now + lasts
	if !p.on.silent {
		when = min(when, m.end)
	}
	m.at(when, func() error {
		if m.playing[p.id.String()] != p || p.on.silent {
			return nil
		}
		return do()
	})
}

// workflow asks the question of a flow, or goes on to its calls.
func (m *mesh) workflow(p *play) error {
	f := p.flow
	if err := m.extend(p); err != nil {
		return err
	}
	if f.asks != "" && p.id.Attempt == 1 {
		return m.question(p)
	}
	if f.asks != "" {
		for in := range m.store.View().RunInputs(p.id.Run) {
			if in.Response == nil || in.Response.Value == nil || string(in.Response.Value.Data) != "true" {
				return m.finish(p, nil, `"not done"`)
			}
		}
	}
	m.chatter(p)
	m.work(p, m.about(f.rest), func() error { return m.goOn(p) })
	return nil
}

// question asks a person, and gives the process up meanwhile.
func (m *mesh) question(p *play) error {
	in := &scheduler.SubmitInput{Session: p.on.session, Execution: p.id.String(), Number: 1, Key: "ask", Template: p.flow.asks, Schema: `{"type":"boolean"}`}
	for i, argument := range m.store.View().Step(p.id.StepID()).Arguments {
		if name := p.flow.parameters[i].name; strings.Contains(in.Template, "{"+name+"}") {
			in.Placeholders = append(in.Placeholders, state.Placeholder{Name: name, Value: argument})
		}
	}
	answer, err := m.ask(nil, in)
	if err != nil {
		return err
	}
	m.respondLater(answer.InputID)
	_, err = m.decide(&scheduler.Suspend{Session: p.on.session, Execution: p.id.String(), Handles: []state.Reference{{Kind: state.KindInput, ID: answer.InputID}}})
	return err
}

// goOn makes the next calls of a workflow, or ends it.
func (m *mesh) goOn(p *play) error {
	if m.playing[p.id.String()] != p {
		return nil
	}
	if p.blocked {
		p.blocked = false
		p.on.running++
	}
	if p.failed != nil {
		return m.finish(p, p.failed, "")
	}
	if p.stage == len(p.flow.calls) {
		return m.result(p)
	}
	c := p.flow.calls[p.stage]
	p.stage++
	p.open = c.items
	p.blocked = true
	p.on.running--
	requests := []scheduler.Request{}
	for i := range c.items {
		p.requests++
		r := &scheduler.SubmitStep{Session: p.on.session, Parent: p.id.String(), Number: p.requests, Module: p.flow.module, Target: c.task, Type: state.TypeTask,
			Arguments: []state.Value{{Data: fmt.Append(nil, i)}}}
		if c.retry > 0 {
			r.Retries = &state.Retries{Limit: &c.retry, BackoffMin: 5000, BackoffMax: 20_000}
		}
		if p.flow.name == "train" {
			r.Lease = scheduler.MaxLease
		}
		requests = append(requests, r)
	}
	answers, err := m.decide(requests...)
	for _, some := range chunks(answers) {
		on := &scheduler.AddDependency{Session: p.on.session, Execution: p.id.String(), On: some}
		if err == nil {
			_, err = m.decide(on)
		}
	}
	return err
}

func chunks(answers []scheduler.Answer) (out [][]string) {
	for some := range slices.Chunk(answers, 200) {
		var ids []string
		for _, a := range some {
			ids = append(ids, a.ExecutionID)
		}
		out = append(out, ids)
	}
	return out
}

// finish reports how an execution has ended.
func (m *mesh) finish(p *play, failed *state.Error, value string) error {
	result := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(value)}}
	if failed != nil {
		result = state.Result{Type: state.ResultError, Error: failed}
	}
	_, err := m.decide(&scheduler.ReportResult{Session: p.on.session, Execution: p.id.String(), Result: result, Used: m.used(p)})
	return err
}

// used makes up what an execution has used. Each task has a size of its own, and every fourth one grows from day to day.
func (m *mesh) used(p *play) *state.Usage {
	if p.call == nil {
		return &state.Usage{CPU: 9000, Memory: 3 << 20, Read: 900, Written: 700}
	}
	e := m.store.View().Execution(p.id)
	kind, luck := int64(crc32.ChecksumIEEE([]byte(e.Target))), int64(crc32.ChecksumIEEE([]byte(e.ID().String())))
	memory := (20 + luck%4) << (17 + kind%7)
	if kind%4 == 0 {
		memory += memory * (20 - time.Since(time.UnixMilli(e.AssignedAt)).Milliseconds()/86_400_000) / 10
	}
	u := &state.Usage{CPU: (m.store.View().Time() - e.AssignedAt) * (100 + kind%800), Memory: memory, Read: memory * (kind % 5), Written: memory / (1 + kind%9)}
	if memory >= state.NotableMemory {
		u.Of = 16 << 30
	}
	return u
}

// raised is an exception as Python reports it.
func raised(f *flow, function, text string) *state.Error {
	kind, message, _ := strings.Cut(text, ": ")
	return &state.Error{Type: kind, Message: message, Frames: []state.Frame{{File: f.module + ".py", Line: 40 + len(function), Name: function, Code: "raise " + kind + "(" + quote(message) + ")"}}}
}

// about is a time near the given one, sometimes much longer.
func (m *mesh) about(d time.Duration) int64 {
	factor := .7 + .6*m.random.Float64()
	if m.random.IntN(40) == 0 {
		factor *= 3
	}
	return int64(float64(d.Milliseconds()) * factor)
}

func quote(text string) string {
	out, _ := json.Marshal(text) // a string always has a JSON text
	return string(out)
}

func number(from, to int) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(from + m.random.IntN(to-from+1)) }
}

func one(texts ...string) func(*mesh) string {
	return func(m *mesh) string { return quote(texts[m.random.IntN(len(texts))]) }
}

func price(amounts ...float64) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(amounts[m.random.IntN(len(amounts))]) }
}
