package scheduler

import (
	"fmt"
	"reflect"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Request is a request to the scheduler. Requests are sent between nodes, so their fields are plain
// data.
type Request interface {
	// decide makes the decision. An error rolls all of it back.
	decide(*decision) (Response, error)
}

// SessionField returns a pointer to the field that holds the session on whose behalf an agent makes
// the request, or nil if agents never make this request.
func SessionField(r Request) *string {
	if r, ok := r.(interface{ session() *string }); ok {
		return r.session()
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
	// Replaces is the number of an earlier step for the same call, which the new one runs again.
	Replaces int `codec:"rp,omitempty"`
	// New reports that no earlier attempt of the caller has made the call, in a durable run.
	New bool `codec:"nw,omitempty"`
	// Event is the number of the event that was sent. See AwaitEvent and EmitEvent for Stale.
	Event int64 `codec:"ev,omitempty"`
	Stale bool  `codec:"es,omitempty"`
	// Wait is the response to AwaitEvent.
	Wait *WaitResponse `codec:"ew,omitempty"`
	// Deletion is the response to DeleteEvents and ForgetOnceKeys.
	Deletion *EventDeletion `codec:"ed,omitempty"`
	// Key is the response to ClaimOnce.
	Key string `codec:"ok,omitempty"`
	// Calls is the response to ReadCalls.
	Calls *Calls `codec:"cl,omitempty"`
	// Variable is the response to ReadVariable and WriteVariable.
	Variable *VariableResponse `codec:"va,omitempty"`
	// Executions is the response to SubmitCalls and CancelCalls.
	Executions *ExecutionList `codec:"ex,omitempty"`
	// ScheduleChange is the response to SetSchedule: created, updated or unchanged.
	ScheduleChange string `codec:"sch,omitempty"`
	// Pool is the response to SyncPool.
	Pool *PoolReply `codec:"po,omitempty"`
}

// Reply is the response to one request, sent after its log entry is committed.
type Reply struct {
	Response Response `codec:"a"`
	Err      *Error   `codec:"e,omitempty"`
	// Index is the log index from which the decision is visible to reads.
	Index uint64 `codec:"i"`
}

// Error is the refusal of a request. Code is stable; Message is human-readable.
type Error struct {
	Code    string            `codec:"c"`
	Message string            `codec:"m"`
	Hint    string            `codec:"h,omitempty"`
	Details map[string]string `codec:"d,omitempty"`
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Error codes.
const (
	CodeNotFound     = "not_found"
	CodeBadRequest   = "bad_request"
	CodeExpired      = "expired"
	CodeNotSupported = "not_supported"
	CodeFenced       = "fenced"
	CodeCancelled    = "cancelled"
	CodeTooLarge     = "too_large"
	CodeInternal     = "internal"
	// CodeInputMismatch means that the run has a different question under the same key.
	CodeInputMismatch = "input_mismatch"
	// CodeDiskFull means that too few nodes have free disk space. The leader itself refuses the
	// request, before any decision.
	CodeDiskFull = "disk_full"
	// CodeUpgradeNeeded means that some nodes run a version that is too old for the request.
	CodeUpgradeNeeded = "upgrade_needed"
	// CodeAlreadyResponded means that the input already has a response.
	CodeAlreadyResponded = "already_responded"
	// CodeUnauthorized means that the client has no valid token, and CodeForbidden that its token
	// does not permit the request.
	CodeUnauthorized = "unauthorized"
	CodeForbidden    = "forbidden"
	// CodeInContact means that a node cannot be declared lost because it is still in contact.
	CodeInContact = "in_contact"
	// CodeConcurrentDeploy means a version conflict: the current version of a deployment is not
	// the one that the deployer last saw.
	CodeConcurrentDeploy = "deployed_meanwhile"
	// CodeOverloaded and CodeUnavailable mean that the leader cannot handle the request now. The
	// request may be retried.
	CodeOverloaded  = "overloaded"
	CodeUnavailable = "unavailable"
	// CodeModuleServed means that the module is served by another deployment, or directly by a
	// node.
	CodeModuleServed = "module_served"
	// CodeRateLimited means that a webhook has reached its limit of runs per minute, or that the
	// desk has reached its limit of emails per hour.
	CodeRateLimited = "rate_limited"
)

func refuse(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

type envelope struct {
	Kind Kind   `codec:"k"`
	Body []byte `codec:"b"`
	// Schema is the schema number that the request requires, or 0 for the baseline. A node that
	// does not support it refuses the request, citing the format's Feature and Release.
	Schema  int    `codec:"s,omitempty"`
	Feature string `codec:"w,omitempty"`
	Release string `codec:"r,omitempty"`
	// By is the requesting client, if any.
	By *Principal `codec:"p,omitempty"`
}

// wire is the encoding of requests between nodes. Unknown fields are dropped, because a request is
// decided by the leader's version.
var wire = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TimeNotBuiltin = true
	return h
}()

var (
	wireEncoders = state.NewEncoders(wire)
	wireFormats  = &state.FormatIndex{Formats: state.Introduced}
)

// EncodeRequest encodes a request for another node.
func EncodeRequest(r Request) ([]byte, error) {
	var by *Principal
	if a, ok := r.(*Authenticated); ok {
		by, r = &a.By, a.Request
	}
	k, ok := kindsByType[reflect.TypeOf(r)]
	if !ok {
		return nil, fmt.Errorf("encode request: %T is not a registered request type", r)
	}
	e := envelope{Kind: k.kind, By: by}
	if f := formatOf(wireFormats, r); f.Schema > state.Baseline {
		e.Schema, e.Feature, e.Release = f.Schema, f.Feature, f.Release
	}
	var err error
	if e.Body, err = wireEncoders.Encode(r); err != nil {
		return nil, fmt.Errorf("encode request %s: %w", k.name, err)
	}
	return wireEncoders.Encode(e)
}

// DecodeRequest decodes the output of EncodeRequest. A request from a newer version becomes an
// Unknown.
func DecodeRequest(data []byte) (Request, error) {
	var e envelope
	if err := codec.NewDecoderBytes(data, wire).Decode(&e); err != nil {
		return nil, fmt.Errorf("decode request: %w", err)
	}
	if e.Schema > state.Baseline && e.Schema > wireFormats.MaxSchema() { // MaxSchema reads the whole table
		return &Unknown{What: e.Feature, Release: e.Release, Schema: e.Schema}, nil
	}
	for _, k := range kinds {
		if k.kind != e.Kind {
			continue
		}
		r := k.newRequest()
		if err := codec.NewDecoderBytes(e.Body, wire).Decode(r); err != nil {
			return nil, fmt.Errorf("decode request %s: %w", k.name, err)
		}
		if e.By != nil {
			r = &Authenticated{*e.By, r}
		}
		return r, nil
	}
	return nil, fmt.Errorf("decode request: kind %d is unknown to this version", e.Kind)
}

// validType reports whether requests may use a target type.
func validType(t state.TargetType) bool { return t == state.TypeTask || t == state.TypeWorkflow }
