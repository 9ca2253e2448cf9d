package blob

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// writebackBytes is how much is written before the kernel is asked to start writing it to disk, so
// that the final sync has little left to do.
const writebackBytes = 8 << 20

// pending is a file in blobs/tmp that is becoming a blob. It can be read while it is written.
type pending struct {
	l       *Local
	name    string
	f       *os.File
	onLarge func() // if set, called when the size reaches largeSize
	flushed int64  // the size at the last writeback

	mu       sync.Mutex // guards the fields below
	size     int64
	complete bool
	changed  chan struct{} // closed on the next change; nil if no reader is waiting
}

// replicateFunc starts replicating a large blob before it is durable on this node. A write calls it
// at most once, as soon as the key is known.
type replicateFunc func(key string, p *pending)

func noReplication(string, *pending) {}

func tempName() string { return filepath.Join(tmpDir, rand.Text()) }

func (l *Local) createPending() (*pending, error) {
	name := tempName()
	f, err := l.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o400)
	if err != nil {
		return nil, wrapDiskFull(fmt.Errorf("cannot create a temporary file for a blob: %w", err))
	}
	return &pending{l: l, name: name, f: f}, nil
}

// close closes the file, and removes it unless it was committed.
func (p *pending) close() {
	_ = p.f.Close() // commit has reported any write error
	_ = p.l.root.Remove(p.name)
}

func (p *pending) Write(b []byte) (int, error) {
	n, err := p.f.Write(b)
	size := p.size + int64(n)
	p.publish(size, false)
	if size >= largeSize && p.onLarge != nil {
		p.onLarge()
		p.onLarge = nil
	}
	if size-p.flushed >= writebackBytes {
		p.startWriteback(size)
	}
	return n, err
}

// publish makes the first size bytes available to readers.
func (p *pending) publish(size int64, complete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.size, p.complete = size, complete
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// await returns the size once it exceeds offset or the content is complete.
func (p *pending) await(ctx context.Context, offset int64) (int64, error) {
	for {
		p.mu.Lock()
		if size := p.size; size > offset || p.complete {
			p.mu.Unlock()
			return size, nil
		}
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// commit makes the file the blob with the given key, unless an intact copy exists. hashed describes
// the file as it was hashed, and is nil for a small one.
func (p *pending) commit(ctx context.Context, key string, hashed fs.FileInfo) error {
	l := p.l
	if l.Retain(ctx, key) == nil {
		return nil
	}
	dir, file := blobPath(key)
	err := p.f.Sync()
	if err == nil {
		err = l.makeDir(dir)
	}
	if err == nil {
		err = l.root.Rename(p.name, file)
	}
	if err != nil {
		return wrapDiskFull(fmt.Errorf("cannot store blob %s: %w", key, err))
	}
	if hashed != nil {
		l.hashed.addStored(key, p.f, hashed)
	}
	return l.syncRename(dir)
}

// open returns a reader that follows the writer. If the write fails, it blocks until ctx is done.
func (p *pending) open(ctx context.Context, key string) (io.ReadCloser, error) {
	f, err := p.l.root.Open(p.name)
	if errors.Is(err, fs.ErrNotExist) { // committed in the meantime
		r, _, err := p.l.Open(ctx, key)
		return r, err
	}
	if err != nil {
		return nil, err
	}
	return &pendingReader{ReadCloser: f, ctx: ctx, p: p}, nil
}

type pendingReader struct {
	io.ReadCloser
	ctx    context.Context
	p      *pending
	offset int64
}

func (r *pendingReader) Read(b []byte) (int, error) {
	if _, err := r.p.await(r.ctx, r.offset); err != nil {
		return 0, err
	}
	n, err := r.ReadCloser.Read(b)
	r.offset += int64(n)
	return n, err
}
