package transport

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"
)

type writeFuncConn struct {
	net.Conn
	write func([]byte) (int, error)
}

func (c writeFuncConn) Write(b []byte) (int, error) { return c.write(b) }

func TestCoalescing(t *testing.T) {
	t.Parallel()
	var writes []string
	var failure error
	c := &coalescingConn{Conn: writeFuncConn{write: func(b []byte) (int, error) {
		writes = append(writes, string(b))
		return len(b), failure
	}}}
	records := writeFuncConn{write: func(b []byte) (int, error) {
		_, first := c.Write(b[:1])
		_, rest := c.Write(b[1:])
		return len(b), errors.Join(first, rest)
	}}
	if n, err := c.coalesce(records, []byte("abc")); n != 3 || err != nil {
		t.Errorf("coalesce = %d, %v", n, err)
	}
	records.Write([]byte("de"))
	for _, failure = range []error{os.ErrDeadlineExceeded, nil} {
		if _, err := c.coalesce(records, []byte("fg")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write during or after a timeout: %v", err)
		}
	}
	if want := []string{"abc", "d", "e", "fg"}; !slices.Equal(writes, want) {
		t.Errorf("writes = %q, want %q", writes, want)
	}
}
