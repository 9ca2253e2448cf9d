package wire

// Wants holds the next item that each reader requests, by stream and reader. For an agent, the
// readers are executions; for the leader, they are sessions.
type Wants[Reader comparable] map[string]map[Reader]int64

// Set records the next item that a reader requests, or -1 for none.
func (w Wants[Reader]) Set(stream string, r Reader, item int64) {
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
func (w Wants[Reader]) Lowest(stream string) int64 {
	lowest := int64(-1)
	for _, item := range w[stream] {
		if lowest < 0 || item < lowest {
			lowest = item
		}
	}
	return lowest
}

// All returns the result of Lowest for each stream.
func (w Wants[Reader]) All() map[string]int64 {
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

// Grant returns how many more items the process may produce when the slowest reader requests item
// wanted next. Granted credit cannot be revoked.
func (c *Credit) Grant(wanted int64) (more int64) {
	if c.Buffer == nil {
		return 0 // the process needs no credit
	}
	const maxCredit = 1 << 60 // so that a sum of two cannot overflow
	more = max(min(wanted, maxCredit)+1+min(*c.Buffer, maxCredit)-c.Granted, 0)
	c.Granted += more
	return more
}
