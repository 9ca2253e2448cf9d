package protocol

import "encoding/json"

// StreamRequest opens a stream of values that the execution emits while it runs (stream_register).
type StreamRequest struct {
	Position int    `json:"position"`   // sequence number of the request within the execution
	Buffer   *int64 `json:"buffer"`     // max items ahead of the slowest reader; nil for unlimited
	Timeout  Millis `json:"timeout_ms"` // max time without a new item; 0 for unlimited
}

// StreamReply identifies the stream. The next item is numbered Head+1; Head is -1 for an empty
// stream.
type StreamReply struct {
	ID    string `json:"id"`
	Index int    `json:"index"`
	Head  int64  `json:"head"`
}

// ReadRequest subscribes to the items of a stream (stream_subscribe).
type ReadRequest struct {
	Subscription int64  `json:"subscription_id"`
	Stream       string `json:"stream_id"`
	Prefetch     int64  `json:"prefetch"` // how many items may be sent before they are acknowledged
	Stride       Stride `json:"stride"`
}

// Stride selects part of a stream: every Step-th item from Start up to, but excluding, Stop.
type Stride struct {
	Start int64  `json:"start"`
	Stop  *int64 `json:"stop"` // nil means to the end
	Step  int64  `json:"step"`
}

// StreamItem is an item with its number.
type StreamItem struct {
	Number int64
	Value  Value
}

// MarshalJSON encodes the item as a pair.
func (i StreamItem) MarshalJSON() ([]byte, error) { return json.Marshal([]any{i.Number, i.Value}) }

// Streams is the interface through which a host sends stream messages to a process. After the
// process has exited, its methods do nothing. They never call the host.
type Streams interface {
	// Demand allows the process to produce more items for a stream that it writes. Close makes it
	// stop.
	Demand(index int, items int64)
	Close(index int, reason string)
	// Items delivers the next items to a reader. Closed signals that no more follow.
	Items(subscription int64, items []StreamItem) error
	Closed(subscription int64, reason string, e *Error)
}
