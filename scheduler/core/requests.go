package core

// Request is a pointer to a request of any kind. Each implements RequestFor with its own response
// type. Requests are sent between nodes, so their fields are plain data.
type Request any

// RequestFor is a request whose response has the type R.
type RequestFor[R any] interface {
	// Decide makes the decision. An error rolls all of it back.
	Decide(*Decision) (R, error)
}

// SessionField returns a pointer to the field that holds the session on whose behalf an agent makes
// the request, or nil if agents never make this request.
func SessionField(r Request) *string {
	if r, ok := r.(interface{ SessionField() *string }); ok {
		return r.SessionField()
	}
	return nil
}

// Reply is the reply to a request of any kind, sent after its log entry is committed. The requester
// reads its response with To.
type Reply struct {
	Response Response `codec:"a"`
	Err      *Error   `codec:"e,omitempty"`
	// Index is the log index from which the decision is visible to reads.
	Index uint64 `codec:"i"`
	// DowngradeEnd is set if the request has ruled out a downgrade.
	DowngradeEnd *DowngradeEnd `codec:"d,omitempty"`
	// Retried reports that an earlier attempt to send the request may have been applied too. The
	// requesting node sets it.
	Retried bool `codec:"-"`
}

// ReplyOf is the reply to a request whose response has the type R.
type ReplyOf[R any] struct {
	// Response is the zero value if Err is set.
	Response R      `codec:"a"`
	Err      *Error `codec:"e,omitempty"`
}

// To returns p as the reply to the given request, which only selects the response type.
func (p Reply) To[R any](RequestFor[R]) ReplyOf[R] { return p.As[R]() }

// As is like To, for a caller that no longer has the request. It panics if this node has decided a
// request with another response type.
func (p Reply) As[R any]() ReplyOf[R] {
	// A request that wraps one of any kind, such as scheduler.Authenticated, has no more specific type.
	if untyped, ok := any(&p.Response).(*R); ok {
		return ReplyOf[R]{Response: *untyped, Err: p.Err}
	}
	switch {
	case p.Err != nil:
		return ReplyOf[R]{Err: p.Err}
	case p.Response.value != nil:
		return ReplyOf[R]{Response: p.Response.value.(R)}
	case p.Response.encoded == nil:
		return ReplyOf[R]{}
	}
	var response R
	if err := responseCodec.Decode(p.Response.encoded, &response); err != nil {
		return ReplyOf[R]{Err: Refuse(CodeInternal, "the leader's response is invalid; this is a bug: %s", err)}
	}
	return ReplyOf[R]{Response: response}
}
