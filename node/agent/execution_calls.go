package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// Submit submits a call. An execution's requests are sent in order, without waiting for earlier
// ones to commit.
func (e *execution) Submit(req protocol.SubmitRequest, reply func(protocol.SubmitReply, error)) {
	received := time.Now()
	r := newSubmitStep(req)
	r.Parent = e.id
	if h := e.assign.History; h != nil {
		r.FormerModule = state.FormerModule(h.Moved, r.Module, r.Target)
	}
	hints, optionsErr := readOptions(r, req.Options)
	optionsErr = cmp.Or(optionsErr, setSentCode(r, req, e.sentCode()))
	r.Inline = req.Inline && e.assign.Inline
	if req.Started {
		e.noteStartedCall(req)
	}
	e.do(func() {
		if optionsErr != nil {
			reply(protocol.SubmitReply{}, optionsErr)
			return
		}
		if r.Cleanup && e.stopCleanup() {
			return
		}
		for i, v := range req.Arguments {
			arg, err := e.scope.StoreValue(e.ctx, &v)
			if err != nil {
				reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: fmt.Sprintf("argument %d: %v", i, err)})
				return
			}
			r.Arguments = append(r.Arguments, arg)
		}
		r.Item = newItemCall(req.Item, e.scope.Mask())
		e.numberCall(r, req.Iteration)
		r.Identity = e.identityOf(r, req.CallOrigin)
		if e.assign.RunDurable {
			hints.Map, r.Replay.Map = mapOf(r.Identity, req.Part)
		}
		if e.acceptOffer(r, hints, reply) {
			return
		}
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		if r.Inline {
			inline := e.inlineCallLocked(req)
			inline.step = r
			e.submitInlineLocked(inline, hints, reply)
			return
		}
		e.calls++
		e.callLocked(r, hints, func(p core.Reply) {
			e.callCompleted()
			if p.Err != nil {
				reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: p.Err.Message})
				return
			}
			if p.Response.Stop != "" {
				e.do(func() { e.failChanged(p.Response.Stop) })
				return
			}
			if r.SameNode {
				e.markSameNode(p.Response.ExecutionID)
			}
			e.a.Trace.RecordAt(p.Response.ExecutionID, "submit_received", received)
			reply(protocol.SubmitReply{ExecutionID: p.Response.ExecutionID, Module: p.Response.Module, Target: p.Response.Target}, nil)
		})
	})
}

// newSubmitStep returns the request for a call, without its caller, options and arguments.
func newSubmitStep(req protocol.SubmitRequest) *calls.SubmitStep {
	return &calls.SubmitStep{Number: req.Number, Module: req.Module, Target: req.Target, Type: state.TargetType(req.Type),
		Given: query.ExplicitOptions(slices.Values(req.Fields))}
}

// markSameNode records a call that only this node may run.
func (e *execution) markSameNode(id string) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if e.sameNode == nil {
		e.sameNode = map[string]bool{}
	}
	e.sameNode[id] = true
}

// callCompleted decrements the number of calls that are waiting for the leader.
func (e *execution) callCompleted() {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.calls--
}

// numberCall numbers the identical calls of an execution in a durable run, so that each of them
// matches its own earlier result.
func (e *execution) numberCall(r *calls.SubmitStep, iteration protocol.Iteration) {
	if r.Type == calls.TypeItem && r.Item != nil && e.history != nil { // identified by its position in its batch
		r.Replay.Call = fmt.Sprintf("item %s %d", r.Item.Batch, r.Item.Index)
		r.Replay.Execution = e.history.resolvedTo[r.Replay.Call]
	}
	if !e.assign.RunDurable || r.Type == calls.TypeItem {
		return
	}
	if e.callCounts == nil {
		e.callCounts = map[string]int{}
	}
	key := calls.CallKey(r)
	stable := cmp.Or(calls.CanonicalCallKey(r), key) // the same in every attempt
	ordinal := e.callCounts[stable]
	if e.history != nil {
		r.Replay.Call = e.identify(r.Number, "The call to "+r.Target, stable[:20], &ordinal, iteration)
		r.Replay.Execution = e.history.resolvedTo[r.Replay.Call]
	}
	skipped := ordinal - e.callCounts[stable] // calls of completed iterations
	r.Equal = e.callCounts[key] + skipped
	if stable != key {
		r.CanonicalEqual = ordinal
	}
	e.callCounts[key], e.callCounts[stable] = r.Equal+1, ordinal+1
}

// sendRequest sends a request on behalf of the execution's session.
func (e *execution) sendRequest(r core.Request, done func(core.Reply)) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.sendRequestLocked(r, done)
}

func (e *execution) sendRequestLocked(r core.Request, done func(core.Reply)) {
	if e.sessionLost || e.aborted {
		return // the process is being killed
	}
	if e.awaitsOffersLocked() {
		e.deferLocked(func() { e.sendRequestLocked(r, done) })
		return
	}
	if session := core.SessionField(r); session != nil {
		*session = e.a.session
	}
	e.a.sendRequestLocked(r, done)
	e.lastRequest = e.a.lastRequestID
}

// Cancel cancels inputs, and other executions together with their descendants.
func (e *execution) Cancel(req protocol.CancelRequest, reply func(error)) {
	e.do(func() {
		handles := cancelHandles(req.Handles)
		e.cancelHandles(handles, reply)
	})
}

// cancelHandles cancels executions, several hundred per request, and reports the first refusal once
// all requests have completed.
func (e *execution) cancelHandles(handles []string, done func(error)) {
	chunks := slices.Collect(slices.Chunk(handles, wire.HandlesPerRequest))
	if len(chunks) == 0 {
		done(nil)
		return
	}
	var mu sync.Mutex // guards remaining and firstErr
	remaining := len(chunks)
	var firstErr error
	for _, chunk := range chunks {
		e.cancelChunk(chunk, func(err error) {
			mu.Lock()
			defer mu.Unlock()
			if firstErr == nil {
				firstErr = err
			}
			if remaining--; remaining == 0 {
				done(firstErr)
			}
		})
	}
}

// cancelChunk cancels executions and inputs in one request. Inputs may be large, so if the changes
// do not fit in a log entry, it splits the request in half and sends the halves sequentially.
func (e *execution) cancelChunk(handles []string, done func(error)) {
	e.sendRequest(&runs.CancelHandles{Execution: e.id, Handles: handles}, func(p core.Reply) {
		switch half := len(handles) / 2; {
		case p.Err == nil:
			done(nil)
		case p.Err.Code == core.CodeTooLarge && half > 0:
			e.cancelChunk(handles[:half], func(err error) {
				if err != nil {
					done(err)
					return
				}
				e.cancelChunk(handles[half:], done)
			})
		default:
			done(&protocol.RequestError{Code: "cancel_error", Message: p.Err.Message})
		}
	})
}

// RejectCached turns a cache hit into a miss.
func (e *execution) RejectCached(req protocol.RejectRequest, reply func(protocol.RejectReply, error)) {
	e.do(func() {
		r := &calls.RejectCached{
			Execution:   e.id,
			Handle:      req.Handle,
			Reason:      e.scope.Mask().Text(req.Reason),
			ListSimilar: req.ListSimilar,
		}
		e.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.RejectReply{}, &protocol.RequestError{Code: "cache_error", Message: p.Err.Message})
				return
			}
			out := protocol.RejectReply{Replacement: p.Response.ExecutionID}
			if similar := p.Response.Executions; similar != nil {
				out.Similar = similar.IDs
			}
			reply(out, nil)
		})
	})
}

// Group names a group of calls.
func (e *execution) Group(id int, name string) {
	e.do(func() {
		e.sendRequest(&calls.RegisterGroup{Execution: e.id, ID: id, Name: e.scope.Mask().Text(name)}, nil)
	})
}

// Label sets labels on the run.
func (e *execution) Label(labels map[string]string, reply func(error)) {
	e.do(func() {
		m := e.scope.Mask()
		redacted := state.Labels{}
		for name, value := range labels {
			redacted[m.Text(name)] = m.Text(value)
		}
		e.sendRequest(&runs.LabelRun{Execution: e.id, Labels: redacted}, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: "label_error", Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}

// ReadTime records that the function has read its scheduled time. The request precedes its result.
func (e *execution) ReadTime() {
	e.do(func() { e.sendRequest(&schedules.ReadTime{Execution: e.id}, nil) })
}

// logStoreTimeout bounds the time to store the values of a log line.
const logStoreTimeout = 10 * time.Second

// Log records a line that the function logged. It blocks while the line queue is full.
func (e *execution) Log(level int, template *string, values map[string]protocol.Value) {
	e.a.Lines.Add(e.logEntry(level, template, values))
}

// logEntry masks the secrets in a line, and stores its values.
func (e *execution) logEntry(level int, template *string, values map[string]protocol.Value) journal.Entry {
	m := e.scope.Mask()
	if m != nil && template != nil {
		text := e.lines.Text(m, level, *template)
		template = &text
	}
	line := journal.Entry{RunID: e.run, ExecutionID: e.id, WorkspaceID: e.assign.Workspace, Timestamp: time.Now().UnixMilli(),
		Level: level, Template: template}
	if len(values) > 0 {
		ctx, cancel := context.WithTimeout(e.claim.Context(e.a.Ctx), logStoreTimeout) // a cancelled function may still log
		defer cancel()
		line.Values = map[string]journal.Value{}
		for name, v := range values {
			var stored journal.Value
			v, _, err := e.a.Values.Redact(m, v)
			if err == nil {
				stored, err = e.a.Values.ToJournal(ctx, &v)
			}
			if err != nil { // keep the line even if the value is lost
				data, _ := json.Marshal("(this value could not be stored: " + err.Error() + ")")
				stored = journal.Value{Type: "raw", Data: data}
			}
			line.Values[name] = stored
		}
	}
	return line
}

// DefineMetric sets how a metric is displayed.
func (e *execution) DefineMetric(key string, d protocol.MetricDefinition) {
	m := e.scope.Mask()
	for _, text := range []**string{&d.Group, &d.GroupUnits, &d.Scale, &d.Units} {
		if m != nil && *text != nil {
			redacted := m.Text(**text)
			*text = &redacted
		}
	}
	e.series.define(m.Text(key), d)
}

// Metric records a point of a metric. It blocks while the metrics queue is full.
func (e *execution) Metric(key string, value float64, at *float64) {
	e.series.record(e.scope.Mask().Text(key), value, at)
}

func (e *execution) storeMetric(m journal.Metric) {
	e.a.Points.Add(journal.Entry{RunID: e.run, ExecutionID: e.id, WorkspaceID: e.assign.Workspace, Timestamp: time.Now().UnixMilli(), Metric: &m})
}

func (e *execution) warnMetric(msg, key string) {
	e.a.Log.Warn(msg, "execution", e.id, "metric", key)
}
