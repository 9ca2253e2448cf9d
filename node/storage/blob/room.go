package blob

import (
	"errors"
	"fmt"
	"io"
	"syscall"
)

// roomEvery is the number of bytes between two checks.
const roomEvery = 4 << 20

// roomy reads as long as the disk has room for the content.
type roomy struct {
	r    io.Reader
	room func() error
	left int // bytes until the next look
}

func (r *roomy) Read(b []byte) (int, error) {
	if r.left <= 0 {
		if err := r.room(); err != nil {
			return 0, err
		}
		r.left = roomEvery
	}
	n, err := r.r.Read(b)
	r.left -= n
	return n, err
}

// roomy gives r as long as there is room.
func (l *Local) roomy(r io.Reader, own bool) io.Reader {
	if l.room == nil {
		return r
	}
	return &roomy{r: r, room: func() error { return l.room(own) }}
}

// full wraps an error that a full disk has caused in ErrFull.
func full(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}
