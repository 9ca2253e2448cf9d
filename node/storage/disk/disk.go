// Package disk keeps room on the disk of a node for the state.
package disk

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"
)

// diskLook is how long the measured free space is used.
const diskLook = 100 * time.Millisecond

// Disk keeps room for the state: it refuses blobs, archive files and log lines before they take the rest of the disk.
type Disk struct {
	node, dir string
	Reserve   int64                 // bytes that stay free for the state
	Free      func() (int64, error) // bytes; statfs, but in tests

	mu   sync.Mutex // guards the next two
	left int64
	seen time.Time
}

// New watches the disk of a directory.
func New(node, dir string, reserve int64) *Disk {
	return &Disk{node: node, dir: dir, Reserve: reserve, Free: func() (int64, error) {
		var s unix.Statfs_t
		if err := unix.Statfs(dir, &s); err != nil {
			return 0, fmt.Errorf("cannot look at the disk of %s: %w", dir, err)
		}
		return int64(s.Bavail) * s.Bsize, nil
	}}
}

// Unsafe says why a data directory should not lie on a file system of that kind, "" if it may.
func Unsafe(dir, kind string) string {
	if kind != "NFS" && kind != "SMB" {
		return ""
	}
	return fmt.Sprintf("the data directory %s is on %s, where locks and written data may get lost: name one on a local disk with --data-dir", dir, kind)
}

// Room returns blob.ErrFull if there is no room beside the reserve. The own work of this node may take half of the reserve.
func (d *Disk) Room(own bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.seen) >= diskLook {
		left, err := d.Free()
		if err != nil {
			return nil // the write will give the error
		}
		d.left, d.seen = left, time.Now()
	}
	if d.left >= d.Reserve || own && d.left >= d.Reserve/2 {
		return nil
	}
	return fmt.Errorf("%w: node %s has %s left in %s and keeps %s (--disk-reserve) for the state", blob.ErrFull, d.node,
		humanize.IBytes(uint64(d.left)), d.dir, humanize.IBytes(uint64(d.Reserve)))
}

// WhileRoom gives a context that ends when there is no room for what this node's own work needs. done has to be called.
func (d *Disk) WhileRoom(ctx context.Context) (roomy context.Context, done func()) {
	roomy, cancel := context.WithCancelCause(ctx)
	go func() {
		for ok := true; ok; ok = clock.Pause(roomy, diskLook) {
			if err := d.Room(true); err != nil {
				cancel(err)
			}
		}
	}()
	return roomy, func() { cancel(nil) }
}
