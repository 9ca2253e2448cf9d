package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Propose commits one entry, and returns nil once it is committed and applied locally. ErrRefused
// means that the entry was decided on a different state and changed nothing, ErrNotLeader that it
// was definitely not proposed, and ErrUnknown that it may or may not be committed. Propose waits
// for as long as this node is the leader, so pass a context that ends with the leadership, not with
// a caller's timeout.
func (h *Host) Propose(ctx context.Context, entry []byte) error {
	return h.await(ctx, func() error {
		f := h.raft.Apply(entry, 0)
		if err := f.Error(); err != nil {
			return proposalError(err)
		}
		res, ok := f.Response().(applyResult)
		if !ok {
			return fmt.Errorf("%w: this node has halted", ErrUnknown)
		}
		return res.err
	})
}

// Barrier returns once everything committed before it has been applied locally. It fails if this
// node is not the leader.
func (h *Host) Barrier(ctx context.Context) error {
	return h.await(ctx, func() error { return proposalError(h.raft.Barrier(0).Error()) })
}

// await runs propose on another goroutine, so that the wait can end when ctx is done or this node
// halts.
func (h *Host) await(ctx context.Context, propose func() error) error {
	h.mu.RLock()
	if h.state != hostRunning {
		h.mu.RUnlock()
		return fmt.Errorf("%w: %w", ErrNotLeader, ErrStopped)
	}
	h.proposals.Add(1)
	h.mu.RUnlock()
	done := make(chan error, 1)
	go func() {
		defer h.proposals.Done()
		done <- propose()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	case <-h.halted:
		return fmt.Errorf("%w: %w", ErrUnknown, ErrStopped)
	}
}

func proposalError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}
