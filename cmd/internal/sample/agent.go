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

// agent simulates the agent of one node.
type agent struct {
	session, node string
	running       int
	serves        map[state.Class]bool
	silent        bool
	since         int64 // when it stopped responding
}

// softState returns the leader's soft state for the agents that are responding.
func (m *mesh) softState() scheduler.Soft {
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

// execution is a simulated running execution and the calls that it is waiting for.
type execution struct {
	id       state.ExecutionID
	agent    *agent
	flow     *flow
	call     *call // nil for a workflow
	stage    int
	requests int64
	pending  int
	failed   *state.Error
	blocked  bool
}

// handleEvent applies a scheduler event to the simulated agents.
func (m *mesh) handleEvent(e scheduler.Event) {
	switch e.Kind {
	case scheduler.EventAssigned:
		p := m.newExecution(e.Execution, m.agents[e.Session])
		m.executions[e.Execution.String()] = p
		p.agent.running++
		m.at(m.now, func() error { return m.start(p) })
	case scheduler.EventAbort:
		m.removeExecution(e.Execution)
	case scheduler.EventFinished:
		m.removeExecution(e.Execution)
		step := m.store.View().Step(e.Execution.StepID())
		if step == nil || step.Parent == "" {
			return
		}
		first := state.ExecutionID{Run: step.Run, Step: step.Number, Attempt: 1}
		if p, result := m.executions[step.Parent], scheduler.Outcome(m.store.View(), first); p != nil && result != nil {
			if p.pending--; result.Error != nil {
				p.failed = result.Error
			}
			if p.pending == 0 {
				m.at(m.now, func() error { return m.advance(p) })
			}
		}
	}
}

// removeExecution records that an execution is no longer running.
func (m *mesh) removeExecution(id state.ExecutionID) {
	if p := m.executions[id.String()]; p != nil {
		delete(m.executions, id.String())
		if !p.blocked {
			p.agent.running--
		}
	}
}

func (m *mesh) newExecution(id state.ExecutionID, on *agent) *execution {
	step := m.store.View().Step(id.StepID())
	p := &execution{id: id, agent: on}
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

// start runs a task to completion, or a workflow up to its first call.
func (m *mesh) start(p *execution) error {
	if p.call == nil {
		return m.workflow(p)
	}
	duration := m.jitter(p.call.duration)
	if err := m.extendLease(p); err != nil {
		return err
	}
	var failure *state.Error
	number := m.store.View().Step(p.id.StepID()).Number
	if m.random.Float64() < p.call.failureRate || p.call.items == 5000 && p.call.error != "" && slices.Contains([]int{9, 871, 1400, 1401, 3302, 4990}, number) {
		failure = pythonError(p.flow, p.call.task, p.call.error)
	}
	if p.call.metric != "" {
		m.recordMetric(p, duration)
	}
	if p.call.items < 100 {
		m.print(p, m.now, 1, fmt.Sprintf("%s: started", p.call.task))
	}
	m.work(p, duration, func() error {
		if failure != nil {
			m.print(p, m.now, 5, failure.Message)
		}
		return m.finish(p, failure, `"ok"`)
	})
	return nil
}

// extendLease requests the long lease of an execution, if its step has one.
func (m *mesh) extendLease(p *execution) error {
	if m.store.View().Step(p.id.StepID()).Lease == 0 {
		return nil
	}
	_, err := m.decide(&scheduler.ExtendLease{Session: p.agent.session, Execution: p.id.String()})
	return err
}

// work schedules do after duration, unless the execution has ended by then. On a responding node,
// work always finishes by the end of the sample.
func (m *mesh) work(p *execution, duration int64, do func() error) {
	when := m.now + duration
	if !p.agent.silent {
		when = min(when, m.end)
	}
	m.at(when, func() error {
		if m.executions[p.id.String()] != p || p.agent.silent {
			return nil
		}
		return do()
	})
}

// workflow asks the flow's question, if any, or proceeds to its calls.
func (m *mesh) workflow(p *execution) error {
	f := p.flow
	if err := m.extendLease(p); err != nil {
		return err
	}
	if f.question != "" && p.id.Attempt == 1 {
		return m.question(p)
	}
	if f.question != "" {
		for in := range m.store.View().RunInputs(p.id.Run) {
			if in.Response == nil || in.Response.Value == nil || string(in.Response.Value.Data) != "true" {
				return m.finish(p, nil, `"not done"`)
			}
		}
	}
	m.printOutput(p)
	m.work(p, m.jitter(f.selfTime), func() error { return m.advance(p) })
	return nil
}

// question requests input from a user and suspends the execution.
func (m *mesh) question(p *execution) error {
	in := &scheduler.SubmitInput{Session: p.agent.session, Execution: p.id.String(), Number: 1, Key: "ask", Template: p.flow.question, Schema: `{"type":"boolean"}`}
	for i, argument := range m.store.View().Step(p.id.StepID()).Arguments {
		if name := p.flow.parameters[i].name; strings.Contains(in.Template, "{"+name+"}") {
			in.Placeholders = append(in.Placeholders, state.Placeholder{Name: name, Value: argument})
		}
	}
	answer, err := m.request(nil, in)
	if err != nil {
		return err
	}
	m.respondLater(answer.InputID)
	_, err = m.decide(&scheduler.Suspend{Session: p.agent.session, Execution: p.id.String(), Handles: []state.Reference{{Kind: state.KindInput, ID: answer.InputID}}})
	return err
}

// advance submits the next calls of a workflow, or finishes it.
func (m *mesh) advance(p *execution) error {
	if m.executions[p.id.String()] != p {
		return nil
	}
	if p.blocked {
		p.blocked = false
		p.agent.running++
	}
	if p.failed != nil {
		return m.finish(p, p.failed, "")
	}
	if p.stage == len(p.flow.calls) {
		return m.result(p)
	}
	c := p.flow.calls[p.stage]
	p.stage++
	p.pending = c.items
	p.blocked = true
	p.agent.running--
	requests := []scheduler.Request{}
	for i := range c.items {
		p.requests++
		r := &scheduler.SubmitStep{Session: p.agent.session, Parent: p.id.String(), Number: p.requests, Module: p.flow.module, Target: c.task, Type: state.TypeTask,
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
	for _, chunk := range chunks(answers) {
		on := &scheduler.AddDependency{Session: p.agent.session, Execution: p.id.String(), On: chunk}
		if err == nil {
			_, err = m.decide(on)
		}
	}
	return err
}

func chunks(answers []scheduler.Answer) (out [][]string) {
	for chunk := range slices.Chunk(answers, 200) {
		var ids []string
		for _, a := range chunk {
			ids = append(ids, a.ExecutionID)
		}
		out = append(out, ids)
	}
	return out
}

// finish reports the result of an execution.
func (m *mesh) finish(p *execution, failed *state.Error, value string) error {
	result := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(value)}}
	if failed != nil {
		result = state.Result{Type: state.ResultError, Error: failed}
	}
	_, err := m.decide(&scheduler.ReportResult{Session: p.agent.session, Execution: p.id.String(), Result: result, Used: m.usage(p)})
	return err
}

// usage fabricates the resource usage of an execution. Each task has its own size, and every fourth
// one grows from day to day.
func (m *mesh) usage(p *execution) *state.Usage {
	if p.call == nil {
		return &state.Usage{CPU: 9000, Memory: 3 << 20, Read: 900, Written: 700}
	}
	e := m.store.View().Execution(p.id)
	kind, noise := int64(crc32.ChecksumIEEE([]byte(e.Target))), int64(crc32.ChecksumIEEE([]byte(e.ID().String())))
	memory := (20 + noise%4) << (17 + kind%7)
	if kind%4 == 0 {
		memory += memory * (20 - time.Since(time.UnixMilli(e.AssignedAt)).Milliseconds()/86_400_000) / 10
	}
	u := &state.Usage{CPU: (m.store.View().Time() - e.AssignedAt) * (100 + kind%800), Memory: memory, Read: memory * (kind % 5), Written: memory / (1 + kind%9)}
	if memory >= state.NotableMemory {
		u.Available = 16 << 30
	}
	return u
}

// pythonError returns an exception as Python would report it.
func pythonError(f *flow, function, text string) *state.Error {
	kind, message, _ := strings.Cut(text, ": ")
	return &state.Error{Type: kind, Message: message, Frames: []state.Frame{{File: f.module + ".py", Line: 40 + len(function), Name: function, Code: "raise " + kind + "(" + quote(message) + ")"}}}
}

// jitter returns a random duration near d, in milliseconds. Occasionally it is much longer.
func (m *mesh) jitter(d time.Duration) int64 {
	factor := .7 + .6*m.random.Float64()
	if m.random.IntN(40) == 0 {
		factor *= 3
	}
	return int64(float64(d.Milliseconds()) * factor)
}

func quote(text string) string {
	out, _ := json.Marshal(text) // marshaling a string cannot fail
	return string(out)
}

func number(from, to int) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(from + m.random.IntN(to-from+1)) }
}

func oneOf(texts ...string) func(*mesh) string {
	return func(m *mesh) string { return quote(texts[m.random.IntN(len(texts))]) }
}

func price(amounts ...float64) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(amounts[m.random.IntN(len(amounts))]) }
}
