package automation

import (
	"errors"
	"io"
	"sync/atomic"
)

// MaxUnverifiedBytes limits the total size of the request bodies that a node buffers before their
// signatures are verified. It allows four bodies of the maximum size.
const MaxUnverifiedBytes = 100 << 20

var errUnverifiedLimit = errors.New("this node is receiving too much data from senders whose signatures it has not verified yet")

// unverifiedBody is the request body of a sender that is not yet authenticated. Bytes are counted
// as they arrive, so announcing a large body does not use up the budget of other senders.
type unverifiedBody struct {
	io.ReadCloser
	total    *atomic.Int64 // node-wide
	held     int64
	released bool
}

func (u *unverifiedBody) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	if u.released || n == 0 {
		return n, err
	}
	u.held += int64(n)
	if u.total.Add(int64(n)) > MaxUnverifiedBytes {
		return 0, errUnverifiedLimit
	}
	return n, err
}

// release returns the counted bytes to the budget. Later reads are not counted.
func (u *unverifiedBody) release() {
	u.total.Add(-u.held)
	u.held, u.released = 0, true
}
