package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"

	"github.com/tidwall/gjson"
)

// Unknown is the Outcome of a submission whose entry was lost in a crash, unless its run is found.
const Unknown = "unknown"

// maxNewerIntents is the number of later intents after which one no longer replaces a sync, long
// before rotation could delete it.
const maxNewerIntents = 1000

// Intent is the entry of a submission that has not been decided yet. It is synced while the mesh
// commits the run, so the entry itself can be synced later. After a crash, the intent and the run
// together restore the entry. Intents have their own files, which are not part of the log.
type Intent struct {
	Entry
	// Creator is that of the run, and LogTime precedes its creation.
	Creator string `json:"creator,omitempty"`
	LogTime int64  `json:"logTime,omitempty"`
	Number  int64  `json:"number,omitempty"`

	synced chan error
}

// checkpoint is a line between intents. The entries of all intents up to Settled are on disk.
type checkpoint struct {
	Settled int64 `json:"settled"`
}

// intents is guarded by Log.mu.
type intents struct {
	series
	last, settled int64
	unfinished    map[int64]bool
	interrupted   []Intent // found by Open; never changed in place
}

// Begin starts to store an intent, which the caller must pass to Finish. If it returns nil, the
// caller uses Append instead.
func (l *Log) Begin(in Intent) *Intent {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.intents.interrupted) > 0 { // rotation must not delete those
		return nil
	}
	l.intents.last++
	in.Number, in.Outcome, in.About, in.synced = l.intents.last, Unknown, maps.Clone(in.About), make(chan error, 1)
	l.intents.unfinished[in.Number] = true
	go func() {
		count, err := l.write(&l.intents.series, appendLine(nil, in))
		if err == nil {
			err = l.sync(&l.intents.series, count)
		}
		in.synced <- err
	}()
	return &in
}

// Finish is like Append, for the entry of an intent. If the intent identifies the entry's run, it
// waits only for the intent to be on disk.
func (l *Log) Finish(in *Intent, e Entry, identifiesRun bool) (err error) {
	e.Time = max(e.Time, in.Time) // loadIntents relies on this
	isStored := <-in.synced == nil
	l.mu.Lock()
	isRecent := l.intents.last-in.Number < maxNewerIntents
	l.mu.Unlock()
	if isStored && isRecent && identifiesRun {
		_, err = l.write(l.seriesFor(e), appendLine(nil, e))
	} else {
		err = l.Append(e)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.intents.unfinished, in.Number)
	return errors.Join(err, l.syncLater())
}

// Interrupted returns the intents that a crash has left without an entry. Until Restore is called,
// Read reports their outcome as Unknown.
func (l *Log) Interrupted() []Intent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.intents.interrupted
}

// Restore appends the entries of all interrupted intents.
func (l *Log) Restore(entries []Entry) error {
	if err := l.Append(entries...); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.intents.interrupted = nil
	return l.syncLater()
}

func (l *Log) readInterrupted(q Query) []Entry {
	found := []Entry{}
	for _, in := range l.Interrupted() {
		if q.matches(string(appendLine(nil, in.Entry))) {
			found = append(found, in.Entry)
		}
	}
	return found
}

// finished returns the number up to which the entries of all intents have been written.
func (s *intents) finished() int64 {
	if len(s.interrupted) > 0 {
		return s.settled
	}
	finished := s.last
	for number := range s.unfinished {
		finished = min(finished, number-1)
	}
	return finished
}

// settle writes a checkpoint. It needs no sync, because it only shortens the search in loadIntents.
func (s *intents) settle(number, fileSize int64) error {
	if number <= s.settled {
		return nil
	}
	s.settled = number
	return s.write(appendLine(nil, checkpoint{number}), fileSize)
}

// loadIntents finds the intents after the last checkpoint that have no entry.
func (l *Log) loadIntents() error {
	s := &l.intents
	var unsettled []Intent
	for i := range s.keep {
		data, err := os.ReadFile(s.name(i))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, line := range slices.Backward(bytes.Split(data, []byte{'\n'})) {
			s.settled = max(s.settled, gjson.GetBytes(line, "settled").Int())
			var in Intent
			if gjson.GetBytes(line, "number").Int() > s.settled && json.Unmarshal(line, &in) == nil {
				unsettled = append(unsettled, in)
			}
			s.last = max(s.last, s.settled, in.Number)
		}
	}
	if len(unsettled) == 0 {
		return nil
	}
	slices.SortFunc(unsettled, func(a, b Intent) int { return cmp.Compare(a.Time, b.Time) })
	entries, err := l.Read(Query{Since: unsettled[0].Time, Limit: math.MaxInt / 4})
	if err != nil {
		return err
	}
	times := map[string][]int64{} // by request ID, which retries share
	for _, e := range entries {
		times[e.About["requestId"]] = append(times[e.About["requestId"]], e.Time)
	}
	for _, in := range unsettled {
		id := in.About["requestId"]
		if i, _ := slices.BinarySearch(times[id], in.Time); i < len(times[id]) {
			times[id] = times[id][i+1:]
		} else {
			s.interrupted = append(s.interrupted, in)
		}
	}
	// If only the process has crashed, the entries that were found may not be on disk yet.
	if l.syncErr = errors.Join(l.submissions.open(), l.submissions.close()); l.syncErr != nil {
		return nil // a full disk must not keep the node from starting
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.syncLater()
}
