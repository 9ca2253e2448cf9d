package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// results are the results that an agent could not deliver yet, one file each, so that a restart of the node loses none.
type results struct {
	dir   string
	files serial // keeps writing and removing in order
	log   hclog.Logger
}

func OpenResults(dir string, log hclog.Logger) (*results, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("the directory for results that wait for contact cannot be made: %w", err)
	}
	return &results{dir: dir, log: log}, nil
}

func (r *results) path(session string, ask uint64) string {
	return filepath.Join(r.dir, fmt.Sprint(session, "-", ask))
}

// keep writes a request that reports a result.
func (r *results) keep(session string, ask uint64, body []byte) {
	r.files.do(func() {
		if err := writeSynced(r.path(session, ask), body); err != nil {
			r.log.Warn("a result that waits for contact is not on disk: a restart of this node would lose it", "error", err)
		}
	})
}

// drop forgets one that was delivered.
func (r *results) drop(session string, ask uint64) {
	r.files.do(func() { _ = os.Remove(r.path(session, ask)) }) // if it stays, it is delivered once more, which changes nothing
}

// settle waits until the earlier writes and removals are done.
func (r *results) settle() {
	done := make(chan struct{})
	r.files.do(func() { close(done) })
	<-done
}

// writeSynced makes a file that is whole if it is there.
func writeSynced(path string, data []byte) (err error) {
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	d, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Deliver sends the results that an earlier start has left. This happens before this start opens a session, which ends the earlier ones. It returns when
// all are decided, or ctx ends.
func (r *results) Deliver(ctx context.Context, blobs BlobStore, ask func(context.Context, scheduler.Request) error) {
	entries, err := os.ReadDir(r.dir)
	if err != nil {
		r.log.Error("results of an earlier start cannot be delivered", "error", err)
		return
	}
	for _, entry := range entries {
		path := filepath.Join(r.dir, entry.Name())
		body, err := os.ReadFile(path)
		if err != nil {
			r.log.Error("a result of an earlier start cannot be read now; the next start tries it again", "file", path, "error", err)
			continue
		}
		if entry.Name()[0] != '.' {
			var q scheduler.Request
			if q, err = scheduler.DecodeRequest(body); err == nil {
				hold(ctx, blobs, q, r.log)
				for err = ask(ctx, q); err != nil && clock.Pause(ctx, time.Second); err = ask(ctx, q) {
				}
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			r.log.Error("a result of an earlier start is unreadable", "file", path, "error", err)
		}
		_ = os.Remove(path)
	}
}

// hold leases the blobs that a request names, which may have waited for longer than their leases, until it succeeds or ctx ends.
func hold(ctx context.Context, blobs BlobStore, q scheduler.Request, log hclog.Logger) {
	keys := slices.Collect(state.BlobKeys(q))
	if len(keys) == 0 || blobs == nil {
		return
	}
	for told := false; ; told = true {
		err := blobs.Hold(ctx, keys)
		if errors.Is(err, blob.ErrNotFound) {
			log.Error("a value that waited for contact is lost", "error", err)
			return
		}
		if err != nil && !told && ctx.Err() == nil {
			log.Warn("too few nodes keep a value that waited for contact: its result, and all that follows, waits until they do", "error", err)
		}
		if err == nil || !clock.Pause(ctx, time.Second) {
			return
		}
	}
}
