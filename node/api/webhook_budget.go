package api

import (
	"errors"
	"io"
	"sync/atomic"
)

// maxUnproven is how many bytes a node holds, in all, of bodies whose signatures are not checked yet: four of the largest.
const maxUnproven = 100 << 20

var errManyUnproven = errors.New("this node is receiving too much from senders whose signatures it has not checked yet")

// unproven is the body of a sender that may not know the secret. Bytes count as they arrive, so that to announce many takes nothing from others.
type unproven struct {
	io.ReadCloser
	total    *atomic.Int64 // of the node
	held     int64
	released bool
}

func (u *unproven) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	if u.released || n == 0 {
		return n, err
	}
	u.held += int64(n)
	if u.total.Add(int64(n)) > maxUnproven {
		return 0, errManyUnproven
	}
	return n, err
}

// release gives back what was counted. What is read later does not count.
func (u *unproven) release() {
	u.total.Add(-u.held)
	u.held, u.released = 0, true
}
