package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// commitNotifier notifies followers of each commit immediately. Raft alone would do so with the
// next entries, or after its CommitTimeout: a short timeout constantly wakes an idle leader, and a
// long one delays every read through a follower.
type commitNotifier struct {
	*termGuard

	mu        sync.Mutex // guards the fields below
	commit    uint64     // the highest known commit index
	followers map[raft.ServerID]*follower
}

// follower records the last request that a follower accepted and the latest commit index that it
// has received.
type follower struct {
	target raft.ServerAddress
	last   raft.AppendEntriesRequest // PrevLog* is the last accepted entry; LeaderCommitIndex is the follower's commit index
	busy   bool                      // a notification is in flight
}

var (
	_ raft.Transport   = (*commitNotifier)(nil)
	_ raft.WithPreVote = (*commitNotifier)(nil)
	_ raft.WithClose   = (*commitNotifier)(nil)
)

func newCommitNotifier(base *termGuard) *commitNotifier {
	return &commitNotifier{termGuard: base, followers: map[raft.ServerID]*follower{}}
}

func (t *commitNotifier) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := t.termGuard.AppendEntries(id, target, args, resp)
	heartbeat := args.PrevLogEntry == 0 && len(args.Entries) == 0
	if heartbeat {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil || !resp.Success {
		delete(t.followers, id)
		return err
	}
	last := *args
	if n := len(args.Entries); n > 0 {
		last.PrevLogEntry, last.PrevLogTerm, last.Entries = args.Entries[n-1].Index, args.Entries[n-1].Term, nil
	}
	f := t.followers[id]
	if f == nil {
		f = &follower{}
		t.followers[id] = f
	} else if f.last.Term == last.Term {
		last.LeaderCommitIndex = max(last.LeaderCommitIndex, f.last.LeaderCommitIndex)
	}
	f.target, f.last = target, last
	t.sendCommit(id, f)
	return nil
}

// committed is called whenever this node applies an entry, as a leader or as a follower.
func (t *commitNotifier) committed(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commit = max(t.commit, index)
	for id, f := range t.followers {
		t.sendCommit(id, f)
	}
}

// sendCommit sends a follower the latest commit index, capped at the last entry that the follower
// has from this leader. After a failure, Raft's own messages carry the index instead. After an RPC
// from a newer leader, sendCommit sends nothing, because that leader may have replaced entries that
// the follower still has. The caller must hold mu.
func (t *commitNotifier) sendCommit(id raft.ServerID, f *follower) {
	commit := min(t.commit, f.last.PrevLogEntry)
	if f.busy || commit <= f.last.LeaderCommitIndex || t.leaderTerm.Load() >= f.last.Term {
		return
	}
	f.busy = true
	target, args := f.target, f.last
	args.LeaderCommitIndex = commit
	go func() {
		var resp raft.AppendEntriesResponse
		err := t.termGuard.AppendEntries(id, target, &args, &resp)
		t.mu.Lock()
		defer t.mu.Unlock()
		f.busy = false
		if t.followers[id] != f {
			return
		}
		if err != nil || !resp.Success {
			delete(t.followers, id) // the follower has another leader, or is unreachable
			return
		}
		if f.last.Term == args.Term {
			f.last.LeaderCommitIndex = max(f.last.LeaderCommitIndex, commit)
		}
		t.sendCommit(id, f)
	}()
}
