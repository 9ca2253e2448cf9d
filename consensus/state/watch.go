package state

import (
	"context"
	"strings"
	"sync"
)

// watchHistory is the number of past changes that are retained. A watch on a read that predates the
// retained changes fires immediately.
const watchHistory = 1 << 13

// topic is the unit of watching: either the rows whose keys in an index are equal up to the first
// NUL, or a whole index.
type topic struct {
	index int
	part  string
	all   bool
}

// keyTopic returns the topic of a key.
func keyTopic(index int, key string) topic {
	part, _, _ := strings.Cut(key, "\x00")
	return topic{index: index, part: part}
}

// prefixTopic returns the topic that covers all keys with a prefix.
func prefixTopic(index int, prefix string) topic {
	part, _, found := strings.Cut(prefix, "\x00")
	if !found {
		return topic{index: index, all: true}
	}
	return topic{index: index, part: part}
}

// Watch records what was read, so that a caller can wait for any of it to change.
type Watch struct {
	watches *watches
	since   uint64 // the state index at which it was read
	topics  map[topic]bool
}

func (w *Watch) add(t topic) {
	if w != nil {
		w.topics[t] = true
	}
}

// Wait returns nil once something that was read has, or may have, changed. If ctx is done first, it
// returns ctx's error.
func (w *Watch) Wait(ctx context.Context) error {
	ch := w.watches.subscribe(w)
	defer w.watches.unsubscribe(w, ch)
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watches tracks the watches that are waiting for changes.
type watches struct {
	mu sync.Mutex // guards the fields below
	// history is a ring buffer of changes. Once it is full, the oldest is at next.
	history []topicChange
	next    int
	// evicted is the last index whose changes are not all in history.
	evicted uint64
	// The channels in subscribers have capacity 1, so that notifying never blocks.
	subscribers map[topic]map[chan struct{}]bool
}

type topicChange struct {
	topic topic
	index uint64 // the state index
}

func newWatches() *watches { return &watches{subscribers: map[topic]map[chan struct{}]bool{}} }

// subscribe returns a channel that receives a value at the next change to what was read, or
// immediately if it has already changed.
func (w *watches) subscribe(watch *Watch) chan struct{} {
	ch := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed(watch) {
		ch <- struct{}{}
		return ch
	}
	for t := range watch.topics {
		if w.subscribers[t] == nil {
			w.subscribers[t] = map[chan struct{}]bool{}
		}
		w.subscribers[t][ch] = true
	}
	return ch
}

func (w *watches) unsubscribe(watch *Watch, ch chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for t := range watch.topics {
		if delete(w.subscribers[t], ch); len(w.subscribers[t]) == 0 {
			delete(w.subscribers, t)
		}
	}
}

// changed reports whether something has, or may have, changed since it was read. The caller must
// hold mu.
func (w *watches) changed(watch *Watch) bool {
	if watch.since < w.evicted {
		return true
	}
	for i := range w.history {
		recent := w.history[(w.next-1-i+2*len(w.history))%len(w.history)]
		if recent.index <= watch.since {
			return false
		}
		if watch.topics[recent.topic] || watch.topics[topic{index: recent.topic.index, all: true}] {
			return true
		}
	}
	return false
}

// touch notifies the subscribers of the topics that changed at a state index.
func (w *watches) touch(index uint64, topics []topic) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range topics {
		if len(w.history) < watchHistory {
			w.history = append(w.history, topicChange{t, index})
			w.next = len(w.history) % watchHistory
		} else {
			w.evicted = w.history[w.next].index
			w.history[w.next] = topicChange{t, index}
			w.next = (w.next + 1) % watchHistory
		}
		w.notify(t)
		w.notify(topic{index: t.index, all: true})
	}
}

// reset clears the history and notifies all subscribers, after the state has been replaced.
func (w *watches) reset(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.history, w.next, w.evicted = nil, 0, index
	for t := range w.subscribers {
		w.notify(t)
	}
}

// notify notifies the subscribers of a topic. The caller must hold mu.
func (w *watches) notify(t topic) {
	for ch := range w.subscribers[t] {
		select {
		case ch <- struct{}{}:
		default: // already notified
		}
	}
}
