package blob

import (
	"errors"
	"fmt"
	"io"
	"syscall"
)

// spaceCheckBytes is the number of bytes read between two checks of free disk space.
const spaceCheckBytes = 4 << 20

// spaceCheckReader is a reader that fails once the disk has no space for the content.
type spaceCheckReader struct {
	r          io.Reader
	checkSpace func() error
	remaining  int // bytes until the next check
}

func (r *spaceCheckReader) Read(b []byte) (int, error) {
	if r.remaining <= 0 {
		if err := r.checkSpace(); err != nil {
			return 0, err
		}
		r.remaining = spaceCheckBytes
	}
	n, err := r.r.Read(b)
	r.remaining -= n
	return n, err
}

// withSpaceCheck wraps r so that reads fail once the disk has no space.
func (l *Local) withSpaceCheck(r io.Reader, forLocalUse bool) io.Reader {
	if l.checkSpace == nil {
		return r
	}
	return &spaceCheckReader{r: r, checkSpace: func() error { return l.checkSpace(forLocalUse) }}
}

// wrapDiskFull wraps err in ErrFull if a full disk caused it.
func wrapDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}
