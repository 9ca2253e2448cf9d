package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxEvents is the maximum number of events, and of waits, in one list.
const maxEvents = 1000

// SendEvent delivers an event to the oldest wait for its key, or queues it.
func SendEvent(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SendEventRequest) (*apitype.SentEvent, error) {
	if req.Workspace == "" || b.Has("workspaceId") {
		b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)
	}
	value := parseEventValue(b, req)
	if err := cmp.Or(b.Err(), calls.CheckEventKey(req.Key)); err != nil {
		return nil, err
	}
	q := &calls.SendEvent{RequestID: req.RequestID, Workspace: req.WorkspaceID, Key: req.Key, IdempotencyKey: req.IdempotencyKey}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	var err error
	if q.Workspace == "" {
		if q.Workspace, err = s.WorkspaceIDByName(ctx, r, req.Workspace); err != nil {
			return nil, err
		}
	}
	if err := s.CheckWorkspace(ctx, r, q.Workspace); err != nil {
		return nil, err
	}
	if principal := base.PrincipalFromContext(r.Context()); value.RunsCode() && !principal.Allows(core.RoleWorker) {
		return nil, &apitype.Error{Code: core.CodeForbidden, Message: "the value is a Python object, which can run arbitrary code when it is read: this requires the role worker, but " + principal.String() + " has the role " + principal.Role,
			Hint: "send numbers, strings, lists and dicts, or use a token with the role worker"}
	}
	if q.Value, err = values.StoreArgument(r.Context(), s, value); err != nil {
		return nil, err
	}
	base.RequestAuditRecord(r).AddSubject("key", req.Key)
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return newSentEvent(reply), nil
}

func newSentEvent(a calls.SendResponse) *apitype.SentEvent {
	sent := &apitype.SentEvent{EventID: state.EventID(a.Event), RunID: a.RunID, Repeated: a.Repeated}
	if a.Once != nil {
		sent.Warning = a.Once.Warning
	}
	return sent
}

// parseEventValue returns the value of a request. If it is invalid, the error is recorded in b.
func parseEventValue(b *fields.Object, req *apitype.SendEventRequest) bind.Argument {
	if req.PythonValue != "" {
		value, ok := bind.FromPython(req.PythonValue)
		if !ok || b.Has("value") {
			b.Invalid("pythonValue", "a value as the Python client encodes it, in place of value")
		}
		return value
	}
	value, err := bind.FromJSON([]byte(cmp.Or(string(req.Value), "null")))
	if err != nil {
		b.Invalid("value", "JSON that is nested at most 128 levels deep")
	}
	return value
}

// DeleteEvent removes an unconsumed event.
func DeleteEvent(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeleteEventRequest) error {
	number, ok := state.ParseEventID(req.EventID)
	if !ok {
		return base.NotFound("event", req.EventID)
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return err
	}
	base.RequestAuditRecord(r).AddSubject("eventId", req.EventID)
	q := &calls.DeleteEvent{RequestID: req.RequestID, Workspace: req.WorkspaceID, Event: number}
	_, err := s.DecideOnce(w, r, q, &q.RequestID)
	return err
}

// DeleteEvents removes the unconsumed events with a key, in as many log entries as that takes.
func DeleteEvents(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DeleteEventsRequest) (*apitype.DeletedEvents, error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := cmp.Or(calls.CheckEventKey(req.Key), s.CheckWorkspace(ctx, r, req.WorkspaceID)); err != nil {
		return nil, err
	}
	if req.Prefix {
		base.RequestAuditRecord(r).AddSubject("prefix", req.Key)
	} else {
		base.RequestAuditRecord(r).AddSubject("key", req.Key)
	}
	q := &calls.DeleteEvents{RequestID: req.RequestID, Workspace: req.WorkspaceID, Key: req.Key, Prefix: req.Prefix}
	for {
		reply, err := s.DecideOnce(w, r, q, &q.RequestID)
		if err != nil {
			return nil, err
		}
		if reply.Deletion.Done {
			return &apitype.DeletedEvents{Count: reply.Deletion.Count}, nil
		}
	}
}

// ListEvents lists the unconsumed events and the open waits of a workspace.
func ListEvents(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.EventsQuery) (*apitype.Events, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v := snap.View
	pending, waits := v.Events(workspace), v.EventWaits(workspace)
	if params.Key != "" {
		pending, waits = v.EventsByKey(workspace, params.Key), v.EventWaitsByKey(workspace, params.Key)
	}
	doc := &apitype.Events{Pending: []apitype.PendingEvent{}, Waits: []apitype.EventWait{}}
	for e := range pending {
		if doc.PendingCount++; doc.PendingCount <= maxEvents {
			doc.Pending = append(doc.Pending, apitype.PendingEvent{ID: state.EventID(e.Number), Key: e.Key, ExpiresAt: e.ExpiresAt, EventContent: newEventContent(v, e)})
		}
	}
	for in := range waits {
		if query.EventReceiver(v, in) == nil {
			continue
		}
		if doc.WaitCount++; doc.WaitCount <= maxEvents {
			wait := newEventWait(v, in)
			wait.Schema = in.Schema
			doc.Waits = append(doc.Waits, wait)
		}
	}
	return doc, nil
}

func newEventContent(v *state.View, e *state.Event) apitype.EventContent {
	value, _ := json.Marshal(values.NewValueDoc(v, &e.Value)) // never fails
	return apitype.EventContent{Value: value, Preview: preview.Arguments([]state.Value{e.Value}), SentAt: e.CreatedAt,
		SentBy: cmp.Or(e.Sender, archive.Creator(v, e.CreatedBy))}
}

func newEventWait(v *state.View, in *state.Input) apitype.EventWait {
	wait, step := in.Event, state.StepID{Run: in.Run, Number: in.Event.Step}
	doc := apitype.EventWait{Key: wait.Key, RunID: in.Run, StepID: step.String(), Status: "waiting", CreatedAt: in.CreatedAt, Deadline: wait.Deadline}
	if s := v.Step(step); s != nil {
		doc.Module, doc.Target = s.Module, s.Target
	}
	if r := in.Response; r != nil {
		if doc.Status = r.Type.String(); r.Value != nil {
			doc.EventID = state.EventID(wait.Number)
			doc.EventContent = newEventContent(v, &state.Event{Value: *r.Value, CreatedAt: wait.SentAt, CreatedBy: r.CreatedBy, Sender: wait.Sender})
		}
	}
	return doc
}

// StepEventInputs returns the event waits created by a step's attempts up to and including e, in
// creation order. It omits withdrawn waits.
func StepEventInputs(v *state.View, e *state.Execution) (waits []*state.Input) {
	if v.Run(e.Run).Inputs == 0 {
		return nil
	}
	for attempt := range v.Attempts(e.ID().StepID()) {
		if attempt.Attempt > e.Attempt || attempt.RecurrenceStart != e.RecurrenceStart || !v.Inherits(e.Workspace, attempt.Workspace) {
			continue
		}
		waits = slices.AppendSeq(waits, v.InputsByExecution(attempt.ID()))
	}
	return slices.DeleteFunc(waits, func(in *state.Input) bool {
		return in.Event == nil || in.Response != nil && in.Response.Type == state.ResponseCancelled
	})
}

// latestEventWaits returns a step's most recent event waits as of attempt e.
func latestEventWaits(v *state.View, e *state.Execution) (docs []apitype.EventWait) {
	waits := StepEventInputs(v, e)
	for _, in := range waits[max(0, len(waits)-maxEvents):] {
		docs = append(docs, newEventWait(v, in))
	}
	return docs
}

// isEventWait reports whether id identifies an event wait. Such an input is not a question.
func isEventWait(v *state.View, id string) bool {
	parsed, ok := state.ParseInputID(id)
	return ok && v.Input(parsed) != nil && v.Input(parsed).Event != nil
}
