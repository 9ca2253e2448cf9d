package state

import (
	"iter"
	"strconv"
)

// Event is a message that no wait has received yet. The events of a key form a queue.
type Event struct {
	rowCommon
	Workspace string `codec:"w"`
	Key       string `codec:"k"`
	// Number identifies the event within its workspace, and orders the queue.
	Number int64 `codec:"n"`
	Value  Value `codec:"v"`
	// CreatedAt and ExpiresAt are log times in milliseconds.
	CreatedAt int64 `codec:"c"`
	ExpiresAt int64 `codec:"x"`
	// CreatedBy is the sending client or webhook, as in Run. Sender is the sending execution.
	CreatedBy string `codec:"by,omitempty"`
	Sender    string `codec:"e,omitempty"`
}

func (*Event) table() Table  { return TableEvents }
func (e *Event) key() string { return join(e.Workspace) + be8(e.Number) }

// EventID returns the client-facing ID of the event with the given number.
func EventID(number int64) string { return "E" + strconv.FormatInt(number, 10) }

// ParseEventID is the inverse of EventID. ok is false for anything else.
func ParseEventID(id string) (number int64, ok bool) {
	number, err := strconv.ParseInt(id[min(1, len(id)):], 10, 64)
	return number, err == nil && number > 0 && EventID(number) == id
}

// Event returns a pending event, or nil if there is none.
func (v *View) Event(workspace string, number int64) *Event {
	return getRow[*Event](v, TableEvents, "id", join(workspace)+be8(number))
}

// Events walks the pending events of a workspace, oldest first.
func (v *View) Events(workspace string) iter.Seq[*Event] {
	return walk[*Event](v, TableEvents, "id", join(workspace), "")
}

// EventsByKey walks the pending events with a key, oldest first.
func (v *View) EventsByKey(workspace, key string) iter.Seq[*Event] {
	return walk[*Event](v, TableEvents, "key", join(workspace, key), "")
}

// EventsByPrefix walks the pending events whose keys start with prefix, by key.
func (v *View) EventsByPrefix(workspace, prefix string) iter.Seq[*Event] {
	return walk[*Event](v, TableEvents, "key", join(workspace)+prefix, "")
}

// NextExpiringEvent returns the pending event that expires first, or nil if there is none.
func (v *View) NextExpiringEvent() *Event { return firstRow[*Event](v, TableEvents, "expiry", "") }

// EventCounters holds the counters for the events of a workspace.
type EventCounters struct {
	rowCommon
	Workspace string `codec:"w"`
	// LastEvent and LastWait are the numbers of the latest event and the latest wait.
	LastEvent int64 `codec:"n,omitempty"`
	LastWait  int64 `codec:"q,omitempty"`
	// Pending is the number of pending events, and Bytes is their total size in the tables.
	Pending int `codec:"p,omitempty"`
	Bytes   int `codec:"b,omitempty"`
}

func (*EventCounters) table() Table  { return TableEventCounters }
func (c *EventCounters) key() string { return c.Workspace }

// EventCounters returns a copy of a workspace's counters.
func (v *View) EventCounters(workspace string) EventCounters {
	if c := getRow[*EventCounters](v, TableEventCounters, "id", workspace); c != nil {
		return *c
	}
	return EventCounters{Workspace: workspace}
}

// EventWait is the part of an Input that makes it a wait for an event instead of a question.
type EventWait struct {
	Key string `codec:"k"`
	// Step is the number of the waiting step.
	Step int `codec:"s"`
	// Position orders the waits of a workspace.
	Position int64 `codec:"p"`
	// Deadline is the log time at which the wait times out, or 0 for never.
	Deadline int64 `codec:"d,omitempty"`
	// Number, SentAt and Sender describe the received event, as in Event. Its value and its
	// creator are in the input's response.
	Number int64  `codec:"n,omitempty"`
	SentAt int64  `codec:"t,omitempty"`
	Sender string `codec:"e,omitempty"`
	// Consumed reports that the step has accepted the event or the timeout.
	Consumed bool `codec:"c,omitempty"`
}

// HasUnconsumedEvent reports whether the input has received an event that can still be reclaimed.
func (i *Input) HasUnconsumedEvent() bool {
	return i.Event != nil && !i.Event.Consumed && i.Response != nil && i.Response.Type == ResponseEvent
}

// waitsForEvent reports whether the input is an open wait for an event.
func (i *Input) waitsForEvent() bool { return i.Event != nil && i.Response == nil }

// eventWaitKey returns the key of an input in an index of open waits, which begins with prefix.
func eventWaitKey(i *Input, prefix func(*EventWait) string) (string, bool) {
	if !i.waitsForEvent() {
		return "", false
	}
	return prefix(i.Event) + i.key(), true
}

// EventWaits walks the open waits of a workspace, by key and then oldest first.
func (v *View) EventWaits(workspace string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "event", join(workspace), "")
}

// EventWaitsByKey walks the open waits for a key, oldest first.
func (v *View) EventWaitsByKey(workspace, key string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "event", join(workspace, key), "")
}

// EventWaitsByStep walks the open waits of a step in a workspace.
func (v *View) EventWaitsByStep(step StepID, workspace string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "waiter", join(step.Run, workspace)+be4(step.Number), "")
}

// FirstEventWait returns an open wait of the earliest step of a run that has one, or nil.
func (v *View) FirstEventWait(run, workspace string) *Input {
	return firstRow[*Input](v, TableInputs, "waiter", join(run, workspace))
}

// UnconsumedEventWaits walks the waits of a step that have an unconsumed event, oldest first.
func (v *View) UnconsumedEventWaits(step StepID, workspace string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "unconsumed", join(step.Run, workspace)+be4(step.Number), "")
}

// NextEventTimeout returns the open wait with the earliest deadline, or nil if none has a deadline.
func (v *View) NextEventTimeout() *Input { return firstRow[*Input](v, TableInputs, "deadline", "") }

// EventWaiter is the row for a step that has waited for an event in a workspace.
type EventWaiter struct {
	rowCommon
	Run       string `codec:"r"`
	Step      int    `codec:"s"`
	Workspace string `codec:"w"`
	// Stale is the run's input count at the last time that the step ended with no follow-up attempt
	// to resume its waits. The timeouts of those inputs do not apply to later attempts.
	Stale int `codec:"o,omitempty"`
}

func (*EventWaiter) table() Table  { return TableEventWaiters }
func (w *EventWaiter) key() string { return join(w.Run, w.Workspace) + be4(w.Step) }

// EventWaiter returns the row of a step, or nil if it has never waited for an event.
func (v *View) EventWaiter(step StepID, workspace string) *EventWaiter {
	return getRow[*EventWaiter](v, TableEventWaiters, "id", join(step.Run, workspace)+be4(step.Number))
}

// SentEvent records that a step has sent an event, so that later attempts do not send it again.
type SentEvent struct {
	rowCommon
	Run       string `codec:"r"`
	Workspace string `codec:"w"`
	// Call identifies the send within the run, and is the same in every attempt.
	Call string `codec:"i"`
	// Execution is the execution that sent the event, and Request the number of its request.
	Execution string `codec:"e"`
	Request   int64  `codec:"q"`
	// Key and Number identify the event. Digest is a hash of its value.
	Key    string `codec:"k"`
	Number int64  `codec:"n"`
	Digest string `codec:"h"`
}

func (*SentEvent) table() Table  { return TableSentEvents }
func (s *SentEvent) key() string { return join(s.Run, s.Workspace, s.Call) }

// SentEvent returns the record of a send, or nil if there is none.
func (v *View) SentEvent(run, workspace, call string) *SentEvent {
	return getRow[*SentEvent](v, TableSentEvents, "id", join(run, workspace, call))
}

// SentEvents walks the sends of an execution, in the order of its requests.
func (v *View) SentEvents(execution ExecutionID) iter.Seq[*SentEvent] {
	return walk[*SentEvent](v, TableSentEvents, "cause", join(execution.String()), "")
}
