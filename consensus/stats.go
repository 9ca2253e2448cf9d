package consensus

import (
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Stats describes this node's log.
type Stats struct {
	Term          uint64
	FirstIndex    uint64 // a Raft log index, not the application's index
	LastIndex     uint64
	SnapshotIndex uint64        // last index in the latest snapshot
	Applied       uint64        // the application's index
	LogBytes      int64         // size on disk
	SinceContact  time.Duration // since the last contact with the leader: 0 on the leader, -1 if never
}

// Stats returns statistics about the log. They are zero before Start.
func (h *Host) Stats() Stats {
	r, ok := h.running()
	if !ok {
		return Stats{SinceContact: -1}
	}
	s := Stats{Term: r.CurrentTerm(), LastIndex: r.LastIndex(), Applied: h.cfg.Machine.Index(), SinceContact: sinceLastContact(r)}
	s.SnapshotIndex, _ = strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64)
	s.FirstIndex, s.LogBytes = h.store.Size()
	return s
}

// AppendLatency returns the typical latency of an append to this node's log, or 0 if it is not yet
// known, and the number of appends since startup.
func (h *Host) AppendLatency() (typical time.Duration, count uint64) { return h.store.AppendLatency() }

// SlowestAppend returns the longest latency among the recent appends to this node's log and the
// write in progress.
func (h *Host) SlowestAppend() time.Duration { return h.store.SlowestAppend() }

// WritingFor returns how long the current write to this node's log has taken, or 0 if there is none.
func (h *Host) WritingFor() time.Duration { return h.store.WritingFor() }

// LogFile returns the path of this node's log.
func (h *Host) LogFile() string { return h.store.File() }

// SinceContact returns the time since the last contact with the leader: 0 on the leader, and -1 if
// there has been none.
func (h *Host) SinceContact() time.Duration {
	r, ok := h.running()
	if !ok {
		return -1
	}
	return sinceLastContact(r)
}

func sinceLastContact(r *raft.Raft) time.Duration {
	if r.State() == raft.Leader {
		return 0
	}
	last := r.LastContact()
	if last.IsZero() {
		return -1
	}
	return time.Since(last)
}

// lastEntry returns the last entry of the log, or of the latest snapshot if that is further ahead.
func lastEntry(r *raft.Raft) logEnd {
	stats := r.Stats()
	parseStat := func(name string) uint64 {
		n, _ := strconv.ParseUint(stats[name], 10, 64)
		return n
	}
	end := logEnd{LastIndex: parseStat("last_log_index"), LastTerm: parseStat("last_log_term")}
	if snap := parseStat("last_snapshot_index"); snap > end.LastIndex {
		return logEnd{LastIndex: snap, LastTerm: parseStat("last_snapshot_term")}
	}
	return end
}

// status returns the status that this node reports to other nodes.
func (h *Host) status() *status {
	s := &status{Passive: h.stream.Passive(), Boot: h.cfg.Dir.Identity().Boot, HasState: h.HasState(), SinceContact: -1, Former: h.cfg.Dir.FormerIDs()}
	r, ok := h.running()
	if !ok {
		return s
	}
	s.logEnd = lastEntry(r)
	if c := sinceLastContact(r); c >= 0 {
		s.SinceContact = c.Milliseconds()
	}
	return s
}
