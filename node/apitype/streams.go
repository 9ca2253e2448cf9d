package apitype

// StreamFacts is the status of a stream.
type StreamFacts struct {
	// State is open, paused (while the stream's task is suspended), or the reason why the stream
	// ended: complete, errored, cancelled, abandoned, crashed, timeout or recurred.
	State  string `json:"state"`
	Length int64  `json:"length"` // number of items
}

// Stream describes a stream and some of its items.
type Stream struct {
	StreamFacts
	Writer ExecRef     `json:"writer"` // the execution that writes it, or wrote it last
	Error  *Failure    `json:"error"`  // the error that the task raised
	First  int64       `json:"first"`  // index of the first element of items
	Items  []*ValueDoc `json:"items"`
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

// StreamPageDoc is the server's form of [StreamPage].
type StreamPageDoc struct {
	Items []StreamItem `json:"items"` // empty if nothing new arrived in time
	Next  int64        `json:"next"`  // index of the next item
	Ended *StreamEnd   `json:"ended"` // why the stream ended; null while more may follow
}

// StreamItem is an item of a stream.
type StreamItem struct {
	Value *ValueDoc `json:"value"`
	Exact string    `json:"exact,omitempty"` // the pickled form that Python needs, besides the value, to reconstruct the object
}

// StreamEnd describes how a stream ended.
type StreamEnd struct {
	Reason string   `json:"reason"` // complete, errored, cancelled, abandoned, crashed, timeout or recurred
	Error  *Failure `json:"error"`  // the error that the task raised
	Exact  string   `json:"exact,omitempty"`
	Where  string   `json:"where,omitempty"` // the step and node that raised it
}

// ReadStreamQuery is the query of GET /api/read_stream.
type ReadStreamQuery struct {
	WorkspaceID string `json:"workspaceId"`
	StreamID    string `json:"streamId"`
	From        int64  `json:"from,omitempty" range:"0,9007199254740992" default:"0"` // index of the first item to return; default 0
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"`  // at most 300,000; default 30,000
	ReadQuery
}

// StreamQuery is the query of GET /topics/workspaces/{workspace}/streams/{stream}.
type StreamQuery struct {
	Before int64 `json:"before,omitempty" range:"0,9007199254740992" default:"9007199254740992"` // return the items before this index; defaults to the newest items
	ReadQuery
}

// AwaitStreamQuery is the query of GET /api/await_stream.
type AwaitStreamQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	Target      string `json:"target"`                                               // the task or workflow, as MODULE/NAME or NAME
	Step        int64  `json:"step,omitempty" range:"1,2147483647" default:"1"`      // the first step to search; default 1
	Position    int64  `json:"position,omitempty" range:"0,2147483647" default:"0"`  // how many streams of that step to skip; default 0
	TimeoutMs   int64  `json:"timeoutMs,omitempty" range:"0,300000" default:"30000"` // at most 300,000; default 30,000
	ReadQuery
}

// AwaitedStream is the next stream of a target in a run.
type AwaitedStream struct {
	StreamID string      `json:"streamId"` // empty if there is none yet
	Step     int         `json:"step"`     // the step of the stream, or the step at which to continue
	Position int         `json:"position"` // the position among the streams of that step
	Outcome  *AwaitedRun `json:"outcome"`  // the outcome of the run; null while more streams may follow
}
