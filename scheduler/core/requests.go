package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Request is a request to the scheduler. Requests are sent between nodes, so their fields are plain
// data.
type Request interface {
	// Decide makes the decision. An error rolls all of it back.
	Decide(*Decision) (Response, error)
}

// SessionField returns a pointer to the field that holds the session on whose behalf an agent makes
// the request, or nil if agents never make this request.
func SessionField(r Request) *string {
	if r, ok := r.(interface{ SessionField() *string }); ok {
		return r.SessionField()
	}
	return nil
}

// Response is the result of a request: the IDs that the requester needs. Which fields are set
// depends on the request.
type Response struct {
	RunID       string `codec:"r,omitempty"`
	StepID      string `codec:"s,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
	Module      string `codec:"m,omitempty"`
	Target      string `codec:"t,omitempty"`
	WorkspaceID string `codec:"w,omitempty"`
	InputID     string `codec:"i,omitempty"`
	TokenID     string `codec:"ti,omitempty"`
	// Asset is the asset that was created or requested.
	Asset *state.Reference `codec:"as,omitempty"`
	// Lease is the lease of an execution, in milliseconds.
	Lease int64 `codec:"l,omitempty"`
	// Interruption is that of a workflow, or nil. Ready reports that its clean-up can begin.
	Interruption *state.Interruption `codec:"ir,omitempty"`
	Ready        bool                `codec:"iy,omitempty"`
	// Stop is why that clean-up must not make calls, as in CallerStop, or "". For a call, it is the error
	// with which StopAtBadResult has ended the caller.
	Stop string `codec:"iz,omitempty"`
	// Version is the version of a deployment.
	Version int `codec:"v,omitempty"`
	// Stream is the stream that was opened, Length its number of items, and Ended whether it has
	// ended.
	Stream string `codec:"st,omitempty"`
	Length int64  `codec:"sl,omitempty"`
	Ended  bool   `codec:"se,omitempty"`
	// NotificationID identifies the notification that was created.
	NotificationID string `codec:"n,omitempty"`
	// Webhook is the ID of the webhook that was changed, and Sealed its encrypted secret. Repeated
	// reports that an earlier delivery started the run, or that a new call may repeat an earlier one.
	Webhook  string `codec:"wh,omitempty"`
	Sealed   string `codec:"ws,omitempty"`
	Repeated bool   `codec:"wr,omitempty"`
	// More reports that the request has done only a part of its work, and must be repeated.
	More bool `codec:"mo,omitempty"`
	// Replaces is the number of an earlier step for the same call, which the new one runs again.
	Replaces int `codec:"rp,omitempty"`
	// New reports that no earlier attempt of the caller has made the call, in a durable run.
	New bool `codec:"nw,omitempty"`
	// Inline is set for an inline call, unless another process runs it or it has failed permanently.
	Inline *InlineResponse `codec:"il,omitempty"`
	// Event is the number of the event that was sent. See AwaitEvent and EmitEvent for Stale.
	Event int64 `codec:"ev,omitempty"`
	Stale bool  `codec:"es,omitempty"`
	// Wait is the response to AwaitEvent.
	Wait *WaitResponse `codec:"ew,omitempty"`
	// Deletion is the response to DeleteEvents and ForgetOnceKeys.
	Deletion *EventDeletion `codec:"ed,omitempty"`
	// Key is the response to ClaimOnce.
	Key string `codec:"ok,omitempty"`
	// Once is the response to ClaimOnce, UndoOnce and RecordOnce. See PublishEvent too.
	Once *OnceResponse `codec:"on,omitempty"`
	// Calls is the response to ReadCalls.
	Calls *Calls `codec:"cl,omitempty"`
	// Offers is the response to calls.OfferRequest.
	Offers *Offers `codec:"of,omitempty"`
	// Variable is the response to ReadVariable and WriteVariable.
	Variable *VariableResponse `codec:"va,omitempty"`
	// Executions is the response to SubmitCalls and CancelCalls.
	Executions *ExecutionList `codec:"ex,omitempty"`
	// ScheduleChange is the response to SetSchedule: created, updated or unchanged.
	ScheduleChange string `codec:"sch,omitempty"`
	// Pool is the response to SyncPool.
	Pool *PoolReply `codec:"po,omitempty"`
	// Celery is the response to celery.Inspect and celery.Purge.
	Celery *CeleryReport `codec:"ce,omitempty"`
	// Runs is the response to SubmitRuns.
	Runs *RunReplies `codec:"ru,omitempty"`
}

// Reply is the response to one request, sent after its log entry is committed.
type Reply struct {
	Response Response `codec:"a"`
	Err      *Error   `codec:"e,omitempty"`
	// Index is the log index from which the decision is visible to reads.
	Index uint64 `codec:"i"`
	// DowngradeEnd is set if the request has ruled out a downgrade.
	DowngradeEnd *DowngradeEnd `codec:"d,omitempty"`
}

// ExecutionList is a list of execution IDs in a Response, which must stay comparable.
type ExecutionList struct {
	IDs []string `codec:"i"`
}

// OnceResponse describes the keys of effects that a request has used.
type OnceResponse struct {
	// Generation is the current generation, or 0 if the mesh does not support generations.
	Generation int `codec:"g,omitempty"`
	// Repeats is state.OnceKey.Repeats.
	Repeats bool `codec:"r,omitempty"`
	// Warning is for the user who has made the request.
	Warning string `codec:"w,omitempty"`
	// Skipped has the status of each key that was left unchanged.
	Skipped map[string]state.OnceStatus `codec:"s,omitempty"`
	// Refusal is the error of a claim that has made its key unknown.
	Refusal *Error `codec:"e,omitempty"`
}

// EventDeletion is the progress of a DeleteEvents.
type EventDeletion struct {
	Count int  `codec:"c"` // events removed so far
	Done  bool `codec:"d"`
}

// WaitResponse describes the input that AwaitEvent returns.
type WaitResponse struct {
	// Skipped is the number of waits that were skipped.
	Skipped int `codec:"s,omitempty"`
	// Void reports that the wait was withdrawn or has a stale timeout, so the caller waits again.
	Void bool `codec:"v,omitempty"`
	// Consumed reports that an attempt has consumed the outcome.
	Consumed bool `codec:"c,omitempty"`
	// Order sorts the waits of earlier attempts by when they ended. It is empty for other waits.
	Order []int64 `codec:"o,omitempty"`
}

// PoolReply is the response to SyncPool.
type PoolReply struct {
	// Active reports that the launcher has the lease.
	Active    bool   `codec:"a,omitempty"`
	JobPrefix string `codec:"p,omitempty"`
	// Launch is the number of the launch that has the request's token, or 0.
	Launch int `codec:"l,omitempty"`
	// Stop lists the IDs of the jobs to stop or clean up.
	Stop []string `codec:"s,omitempty"`
}

// Calls is the response to ReadCalls.
type Calls struct {
	Recorded Call `codec:"b"`
	// Replacement is the first new call of a later attempt, of the same target if possible, or nil.
	Replacement *Call `codec:"i,omitempty"`
	// FailedItem is the step of a failed item of the same target, if the call is a batch, or "".
	FailedItem string `codec:"f,omitempty"`
}

// Call is a target with its arguments.
type Call struct {
	Module    string        `codec:"m,omitempty"`
	Target    string        `codec:"t"`
	Arguments []state.Value `codec:"a,omitempty"`
}

// Offers is the response to calls.OfferRequest.
type Offers struct {
	List []Offer `codec:"l,omitempty"`
	// RecurrenceStart is the field of the requesting attempt. The keys of its calls depend on it.
	RecurrenceStart int `codec:"r,omitempty"`
}

// Offer is the finished execution that a replayed call would get if it were made now.
type Offer struct {
	// Key is the calls.OfferKey of that call.
	Key       query.MatchKey `codec:"k"`
	Execution string         `codec:"e"`
	// Value is the result, or nil if it is large or secret. At is the log time at which it arrived.
	Value *state.Value `codec:"v,omitempty"`
	At    int64        `codec:"t,omitempty"`
}

// RunReplies is the response to SubmitRuns.
type RunReplies struct {
	// Replies has the replies to the first submissions, at least one. The requester sends the
	// others again.
	Replies []Reply `codec:"r"`
	// Retried reports that an earlier attempt may have started the runs that this one has not. The
	// requesting node sets it.
	Retried bool `codec:"-"`
}
