package state

import "sync"

// runChanges records which runs have changed, by the second in which they were created. Runs of the
// same age tend to change together, so a summary of all runs can be updated in a few places. It is
// not part of the state.
type runChanges struct {
	mu    sync.Mutex // guards the fields below
	slots [2048]struct {
		second int64
		index  uint64 // of the latest change
	}
	// evicted is the last index whose changes are not all in slots.
	evicted uint64
}

// record notes the change of a row in the entry with an index.
func (c *runChanges) record(txn *txn, r Row, index uint64) {
	if e, ok := r.(*Execution); ok && (e.Step == 1 || e.Facts != nil && e.Facts.Unrequested) {
		r = txn.get(TableRuns.tree("id"), e.Run) // if it is missing, the entry also changes that row
	}
	run, ok := r.(*Run)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	second := run.CreatedAt / 1000
	slot := &c.slots[uint64(second)%uint64(len(c.slots))]
	if slot.second != second {
		c.evicted = max(c.evicted, slot.index)
	}
	slot.second, slot.index = second, index
}

// reset forgets all changes, after the state has been replaced.
func (c *runChanges) reset(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.slots[:])
	c.evicted = index
}

// ChangedRunSeconds returns the creation times, in seconds, of the runs that may differ between v and
// the view at another index: in their own row, the attempts of their workflow, or a new unrequested
// failure. ok is false if that is no longer known.
func (v *View) ChangedRunSeconds(other uint64) (seconds []int64, ok bool) {
	c, since := v.runChanges, min(other, v.Index())
	if c == nil {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.slots {
		if c.slots[i].index > since {
			seconds = append(seconds, c.slots[i].second)
		}
	}
	return seconds, since >= c.evicted
}
