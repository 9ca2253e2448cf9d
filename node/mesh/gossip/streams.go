package gossip

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// sayWithin is how long a new stream may send nothing.
const sayWithin = 5 * time.Second

// maxUnread bounds the bytes of all incoming streams together. memberlist keeps a message of up to 20 MB in memory before it can
// tell whether the sender knows the key.
const maxUnread = 32 << 20

var errManyBytes = errors.New("too much is being received at once")

// tlsMark is the first byte of a TLS handshake. No stream of memberlist begins with it.
const tlsMark = 0x16

// incoming separates the streams of memberlist from those of machines that want to join, and counts their bytes. It ends after the listener, which waits
// until its streams are accepted.
func (t *transport) incoming() {
	var held atomic.Int64
	var sorting sync.WaitGroup
	defer sorting.Wait()
	for {
		select {
		case conn := <-t.NetTransport.StreamCh():
			sorting.Go(func() { t.sort(&countedConn{Conn: conn, held: &held}) })
		case <-t.down:
			return
		}
	}
}

// sort hands a stream over after its first byte has arrived.
func (t *transport) sort(conn *countedConn) {
	defer context.AfterFunc(t.ctx, func() { conn.Close() })()
	conn.SetReadDeadline(time.Now().Add(sayWithin))
	var first [1]byte
	if _, err := conn.Read(first[:]); err != nil {
		conn.Close()
		return
	}
	conn.SetReadDeadline(time.Time{})
	conn.first = first[:]
	if first[0] == tlsMark {
		if t.joining == nil {
			conn.Close()
			return
		}
		t.joining(conn)
		return
	}
	select {
	case t.streams <- conn:
	case <-t.ctx.Done():
		conn.Close()
	}
}

func (t *transport) Shutdown() error {
	err := t.NetTransport.Shutdown()
	t.once.Do(func() { close(t.down) })
	return err
}

type countedConn struct {
	net.Conn
	held *atomic.Int64 // by all streams
	read atomic.Int64  // by this one
	once sync.Once
	// first is read once more; owned by the one reader.
	first []byte
}

func (c *countedConn) Read(b []byte) (int, error) {
	if len(c.first) > 0 && len(b) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	if c.held.Add(int64(n)) > maxUnread {
		return 0, errManyBytes
	}
	return n, err
}

func (c *countedConn) Close() error {
	c.once.Do(func() { c.held.Add(-c.read.Load()) })
	return c.Conn.Close()
}
