package consensus

import "github.com/hashicorp/raft"

// An election takes up to six sequential disk writes, for the terms and votes of the candidate and of
// a voter. With a fixed timeout, no election would finish on a disk that needs 200 ms for each.

// maxElectionDoublings limits the election timeout to about ten seconds.
const maxElectionDoublings = 5

// setElectionTimeout doubles the timeout for each term without a leader, after the first.
func (h *Host) setElectionTimeout(leaderlessTerms int) {
	rc := h.raft.ReloadableConfig()
	rc.ElectionTimeout = rc.HeartbeatTimeout << min(max(leaderlessTerms-1, 0), maxElectionDoublings)
	if err := h.raft.ReloadConfig(rc); err != nil {
		h.cfg.Logger.Warn("failed to change the election timeout", "error", err)
	}
}

// termNotifier is a stable store that reports each new term, which Raft's observers do not see.
type termNotifier struct {
	raft.StableStore
	newTerm chan<- struct{}
}

func (s termNotifier) SetUint64(key []byte, value uint64) error {
	if string(key) == "CurrentTerm" {
		select {
		case s.newTerm <- struct{}{}:
		default:
		}
	}
	return s.StableStore.SetUint64(key, value)
}
