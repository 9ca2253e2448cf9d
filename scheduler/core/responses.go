package core

import (
	"reflect"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Response carries the response to a request of any kind. A message does not name its type, so one
// from another node stays encoded until the requester calls Reply.To.
type Response struct {
	value   any       // set if this node has decided the request
	encoded codec.Raw // set if the response comes from another node
}

// NewResponse returns the Response that carries the result of a Decide method.
func NewResponse(value any) Response { return Response{value: value} }

// IsZero reports whether r carries no response.
func (r Response) IsZero() bool { return r.value == nil && r.encoded == nil }

var responseCodec = func() *state.Codec {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TimeNotBuiltin = true
	return state.NewCodec(h)
}()

// CodecEncodeSelf implements codec.Selfer. The encoder's handle needs the option Raw to forward a
// response from another node.
func (r *Response) CodecEncodeSelf(e *codec.Encoder) {
	switch {
	case r.value != nil:
		e.MustEncode(r.value)
	case r.encoded != nil:
		e.MustEncode(&r.encoded)
	default:
		e.MustEncode(NoResponse{})
	}
}

// CodecDecodeSelf implements codec.Selfer.
func (r *Response) CodecDecodeSelf(d *codec.Decoder) { d.MustDecode(&r.encoded) }

// IDs are the objects that a response names. Each is "" unless the response has a field of that name.
type IDs struct {
	RunID       string `codec:"r"`
	ExecutionID string `codec:"e"`
	WorkspaceID string `codec:"w"`
}

// IDs returns the objects that r names. It is for code that handles requests of every kind, such as
// the audit log.
func (r Response) IDs() IDs {
	if r.value == nil {
		return Reply{Response: r}.As[IDs]().Response
	}
	v := reflect.ValueOf(r.value)
	field := func(name string) string {
		if f := v.FieldByName(name); f.IsValid() {
			return f.String()
		}
		return ""
	}
	return IDs{RunID: field("RunID"), ExecutionID: field("ExecutionID"), WorkspaceID: field("WorkspaceID")}
}

// NoResponse is the response to a request that only succeeds or fails.
type NoResponse struct{}

// WorkspaceResponse identifies the workspace that a request has created or changed.
type WorkspaceResponse struct {
	WorkspaceID string `codec:"w,omitempty"`
}

// ExecutionResponse identifies the execution that a request has created, or that it has found if it is
// a duplicate. Module and Target may then be empty.
type ExecutionResponse struct {
	RunID       string `codec:"r,omitempty"`
	StepID      string `codec:"s,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
	Module      string `codec:"m,omitempty"`
	Target      string `codec:"t,omitempty"`
}

// EventDeletion is the progress of a request that deletes events or once= keys.
type EventDeletion struct {
	Count int  `codec:"c"` // events removed so far
	Done  bool `codec:"d"`
}
