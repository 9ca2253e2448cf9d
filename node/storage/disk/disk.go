// Package disk reserves space on a node's disk for the state, and forecasts when it will be full.
package disk

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/pyexec/diskspace"
)

// freeSpaceTTL is how long a measurement of free space is cached.
const freeSpaceTTL = 100 * time.Millisecond

// Disk reserves space for the state: it refuses blobs, archive files and log lines before they fill
// the disk.
type Disk struct {
	node, dir string
	Reserve   int64                 // bytes that stay free for the state
	Free      func() (int64, error) // free bytes; uses statfs except in tests

	mu         sync.Mutex // guards the next two fields
	freeBytes  int64
	measuredAt time.Time

	trend atomic.Pointer[[]sample] // nil unless the samples predict a full disk
}

// New returns a Disk that monitors the file system containing dir.
func New(node, dir string, reserve int64) *Disk {
	return &Disk{node: node, dir: dir, Reserve: reserve, Free: func() (int64, error) {
		space, err := diskspace.Measure(dir)
		if err != nil {
			return 0, fmt.Errorf("cannot check free disk space in %s: %w", dir, err)
		}
		return space.Free, nil
	}}
}

// UnsafeReason returns the reason why a data directory should not be on a file system of the given
// kind, or "" if that kind is safe.
func UnsafeReason(dir, kind string) string {
	if kind != "NFS" && kind != "SMB" {
		return ""
	}
	return fmt.Sprintf("the data directory %s is on %s, where locks and written data can be lost: use --data-dir to choose a directory on a local disk", dir, kind)
}

// CheckSpace returns blob.ErrFull if no space is free beyond the reserve. This node's own work may
// use half of the reserve.
func (d *Disk) CheckSpace(forLocalUse bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.measuredAt) >= freeSpaceTTL {
		free, err := d.Free()
		if err != nil {
			return nil // the write will report the error
		}
		d.freeBytes, d.measuredAt = free, time.Now()
	}
	if d.freeBytes >= d.Reserve || forLocalUse && d.freeBytes >= d.Reserve/2 {
		return nil
	}
	return fmt.Errorf("%w: node %s has %s free in %s and reserves %s (--disk-reserve) for the state", blob.ErrFull, d.node,
		bytesize.Format(float64(d.freeBytes)), d.dir, bytesize.Format(float64(d.Reserve)))
}

// CancelWhenFull returns a context that is cancelled when there is no space left for this node's
// own work. The caller must call done.
func (d *Disk) CancelWhenFull(ctx context.Context) (watchCtx context.Context, done func()) {
	watchCtx, cancel := context.WithCancelCause(ctx)
	go func() {
		for ok := true; ok; ok = clock.Sleep(watchCtx, freeSpaceTTL) {
			if err := d.CheckSpace(true); err != nil {
				cancel(err)
			}
		}
	}()
	return watchCtx, func() { cancel(nil) }
}
