package apitype

// StreamFacts say how a stream stands.
type StreamFacts struct {
	// State is open; paused, while its task is suspended; or why it has ended: complete, errored, cancelled, abandoned, crashed, timeout or
	// recurred.
	State  string `json:"state"`
	Length int64  `json:"length"` // how many items it has
}

// StreamPage has items of a stream that follow each other.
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
