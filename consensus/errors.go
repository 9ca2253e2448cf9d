package consensus

import (
	"errors"
	"fmt"
)

// Errors that callers distinguish with errors.Is.
var (
	// ErrNotLeader means that this node is not the leader and that the entry was definitely not
	// proposed.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrUnknown means that the entry may or may not be committed. Call Barrier, read the state,
	// and decide again.
	ErrUnknown = errors.New("the outcome of the proposal is unknown")
	// ErrNoQuorum means that a majority of the voters did not respond in time.
	ErrNoQuorum = errors.New("cannot reach a majority of the voters")
	// ErrStopped means that the host was stopped or has halted.
	ErrStopped = errors.New("the consensus host is stopped")
	// ErrHeldState is returned by an attempt to create a cluster on a node that has, or once had,
	// cluster state.
	ErrHeldState = errors.New("this node has held cluster state and cannot create another cluster")
)

// ReplacedError reports that a node stopped because its mesh has a successor. Its data is intact.
type ReplacedError struct{ Cluster, Successor, Dir string }

func (e *ReplacedError) Error() string {
	return fmt.Sprintf("this node's mesh (cluster %s) was lost and recovered from another node: its successor %s is now running. To join the successor, run 'coflux-node recover --data-dir %s --give-up' and restart this node with --join", e.Cluster, e.Successor, e.Dir)
}

// RemovedError reports that a node stopped, or will not start again, because its cluster has
// removed it. The node is not damaged.
type RemovedError struct {
	Cluster, ID string
	Log         string // the log directory; without it, the node can join as a new one
}

func (e *RemovedError) Error() string {
	return fmt.Sprintf("this node was removed from its mesh (cluster %s), and its ID %s cannot be reused. To rejoin as a new node, move %s aside and start the node with --join", e.Cluster, e.ID, e.Log)
}
