package wire

// Demand holds the next item requested by each reader, keyed by stream and reader. For an agent,
// the readers are executions; for the leader, they are sessions.
type Demand[Reader comparable] map[string]map[Reader]int64

// Set records the next item that a reader requests, or -1 for none.
func (w Demand[Reader]) Set(stream string, r Reader, item int64) {
	if item < 0 {
		if delete(w[stream], r); len(w[stream]) == 0 {
			delete(w, stream)
		}
		return
	}
	if w[stream] == nil {
		w[stream] = map[Reader]int64{}
	}
	w[stream][r] = item
}

// Lowest returns the next item that the slowest reader of a stream requests, or -1 if there is no
// request.
func (w Demand[Reader]) Lowest(stream string) int64 {
	lowest := int64(-1)
	for _, item := range w[stream] {
		if lowest < 0 || item < lowest {
			lowest = item
		}
	}
	return lowest
}

// All returns the result of Lowest for each stream.
func (w Demand[Reader]) All() map[string]int64 {
	out := map[string]int64{}
	for stream := range w {
		out[stream] = w.Lowest(stream)
	}
	return out
}

// Credit limits the total number of items that a stream may have, for backpressure.
type Credit struct {
	Buffer  *int64 // items allowed beyond the slowest reader's request; nil means unlimited
	Granted int64  // items that the process may already produce
}

// Grant returns how many more items the process may produce, given the next item requested by the
// slowest reader. Granted credit cannot be revoked.
func (c *Credit) Grant(requested int64) (additional int64) {
	if c.Buffer == nil {
		return 0 // the process needs no credit
	}
	const maxCredit = 1 << 60 // so that a sum of two cannot overflow
	additional = max(min(requested, maxCredit)+1+min(*c.Buffer, maxCredit)-c.Granted, 0)
	c.Granted += additional
	return additional
}
