package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/internal/serial"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// results stores the results that an agent could not deliver yet, one per file, so that none is
// lost when the node restarts.
type results struct {
	dir   string
	files serial.Queue // keeps writes and removals in order
	log   hclog.Logger
}

func OpenResults(dir string, log hclog.Logger) (*results, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the directory for undelivered results: %w", err)
	}
	return &results{dir: dir, log: log}, nil
}

func (r *results) path(session string, id uint64) string {
	return filepath.Join(r.dir, fmt.Sprint(session, "-", id))
}

// save writes a request that reports a result.
func (r *results) save(session string, id uint64, body []byte) {
	r.files.Do(func() {
		if err := atomicfile.Write(r.path(session, id), body, atomicfile.Options{Sync: atomicfile.SyncAll}); err != nil {
			r.log.Warn("failed to write an undelivered result to disk: it will be lost if this node restarts", "error", err)
		}
	})
}

// drop removes a result that has been delivered.
func (r *results) drop(session string, id uint64) {
	r.files.Do(func() { _ = os.Remove(r.path(session, id)) }) // a leftover file is delivered again, which is harmless
}

// Pending reports whether any saved result has yet to be delivered.
func (r *results) Pending() bool {
	entries, err := os.ReadDir(r.dir)
	return err != nil || len(entries) > 0
}

// flush waits for earlier writes and removals to finish.
func (r *results) flush() {
	done := make(chan struct{})
	r.files.Do(func() { close(done) })
	<-done
}

// Deliver sends the results left over from before a restart. It runs before the agent opens a new
// session, because opening one ends the earlier sessions. It returns when all results are decided
// or ctx is done.
func (r *results) Deliver(
	ctx context.Context,
	blobs values.BlobStore,
	submit func(context.Context, core.Request) error,
) {
	entries, err := os.ReadDir(r.dir)
	if err != nil {
		r.log.Error("cannot deliver results saved before the restart", "error", err)
		return
	}
	for _, entry := range entries {
		path := filepath.Join(r.dir, entry.Name())
		body, err := os.ReadFile(path)
		if err != nil {
			r.log.Error("cannot read a result saved before the restart; will retry at the next startup", "file", path, "error", err)
			continue
		}
		if entry.Name()[0] != '.' {
			var q core.Request
			if q, err = scheduler.DecodeRequest(body); err == nil {
				renewBlobLeases(ctx, blobs, q, r.log)
				for err = submit(ctx, q); err != nil && clock.Sleep(ctx, time.Second); err = submit(ctx, q) {
				}
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			r.log.Error("a result saved before the restart is unreadable", "file", path, "error", err)
		}
		_ = os.Remove(path)
	}
}

// renewBlobLeases renews the leases of a request's blobs, because the request may have been queued
// for longer than the leases last. It retries until it succeeds or ctx is done.
func renewBlobLeases(ctx context.Context, blobs values.BlobStore, q core.Request, log hclog.Logger) {
	keys := slices.Collect(state.BlobKeys(q))
	if len(keys) == 0 || blobs == nil {
		return
	}
	for logged := false; ; logged = true {
		err := blobs.Hold(ctx, keys)
		if errors.Is(err, blob.ErrNotFound) {
			log.Error("a value was lost while waiting to be delivered", "error", err)
			return
		}
		if err != nil && !logged && ctx.Err() == nil {
			log.Warn("an undelivered value has too few replicas: its result and all later requests are delayed until it is replicated", "error", err)
		}
		if err == nil || !clock.Sleep(ctx, time.Second) {
			return
		}
	}
}
