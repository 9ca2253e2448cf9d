package apitype

// StreamFacts is the status of a stream.
type StreamFacts struct {
	// State is open; paused, while its task is suspended; or why it has ended: complete, errored,
	// cancelled, abandoned, crashed, timeout or recurred.
	State  string `json:"state"`
	Length int64  `json:"length"` // how many items it has
}

// StreamPage is a range of consecutive items of a stream.
type StreamPage struct {
	Items []struct {
		Value *Value `json:"value"`
	} `json:"items"`
	Next  int64 `json:"next"` // the number of the item after them
	Ended *struct {
		Reason string   `json:"reason"`
		Error  *Failure `json:"error"`
	} `json:"ended"`
}

// ReadStreamQuery is the query of GET /api/read_stream.
type ReadStreamQuery struct {
	WorkspaceID string `json:"workspaceId"`
	StreamID    string `json:"streamId"`
	From        int64  `json:"from,omitempty" range:"0,9007199254740992"`            // the number of the first item that is wanted, 0 if it is left out
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"` // at most 300,000; 30,000 if it is left out
	ReadQuery
}

// StreamQuery is the query of GET /topics/workspaces/{workspace}/streams/{stream}.
type StreamQuery struct {
	Before int64 `json:"before,omitempty" range:"0,9007199254740992" default:"9007199254740992"` // show the items before the one with this number; the newest if it is left out
	ReadQuery
}
