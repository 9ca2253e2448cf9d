package apitype

// StreamFacts is the status of a stream.
type StreamFacts struct {
	// State is open, paused (while the stream's task is suspended), or the reason why the stream
	// ended: complete, errored, cancelled, abandoned, crashed, timeout or recurred.
	State  string `json:"state"`
	Length int64  `json:"length"` // number of items
}

// StreamPage is a range of consecutive items of a stream.
type StreamPage struct {
	Items []struct {
		Value *Value `json:"value"`
	} `json:"items"`
	Next  int64 `json:"next"` // index of the next item
	Ended *struct {
		Reason string   `json:"reason"`
		Error  *Failure `json:"error"`
	} `json:"ended"`
}

// ReadStreamQuery is the query of GET /api/read_stream.
type ReadStreamQuery struct {
	WorkspaceID string `json:"workspaceId"`
	StreamID    string `json:"streamId"`
	From        int64  `json:"from,omitempty" range:"0,9007199254740992"`            // index of the first item to return; default 0
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"` // at most 300,000; default 30,000
	ReadQuery
}

// StreamQuery is the query of GET /topics/workspaces/{workspace}/streams/{stream}.
type StreamQuery struct {
	Before int64 `json:"before,omitempty" range:"0,9007199254740992" default:"9007199254740992"` // return the items before this index; defaults to the newest items
	ReadQuery
}
