package disk

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// headroom is the most that is allocated beyond the end of a file. It is a part of the reserve.
	headroom = 8 << 20
	// preallocateInterval is how often the allocation follows the file's growth.
	preallocateInterval = 10 * time.Second
)

// Preallocate keeps space allocated for a file to grow into, so that it can still be written when another
// program has filled the disk. It returns when ctx is done, or if the file system does not support that.
func (d *Disk) Preallocate(ctx context.Context, file string) {
	extra, allocated := min(headroom, d.Reserve/8), int64(0)
	for ok := extra > 0; ok; ok = clock.Sleep(ctx, preallocateInterval) {
		info, err := os.Stat(file)
		if err != nil || info.Size()+extra <= allocated || d.CheckSpace(false) != nil {
			continue
		}
		switch allocate(file, info.Size()+extra) {
		case nil:
			allocated = info.Size() + extra
		case unix.EOPNOTSUPP:
			return
		}
	}
}
