package gossip

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// firstByteTimeout is how long a new stream may take to send its first byte.
const firstByteTimeout = 5 * time.Second

// maxBufferedBytes limits the total size of all incoming streams. memberlist buffers a message of
// up to 20 MB before it can verify that the sender has the key.
const maxBufferedBytes = 32 << 20

var errReceiveLimit = errors.New("too much data is being received concurrently")

// tlsHandshakeByte is the first byte of a TLS handshake. No memberlist stream starts with it.
const tlsHandshakeByte = 0x16

// acceptLoop separates memberlist's streams from the connections of joining machines, and counts
// their bytes. It must outlive the listener, which blocks until its streams are accepted.
func (t *transport) acceptLoop() {
	var totalRead atomic.Int64
	var dispatching sync.WaitGroup
	defer dispatching.Wait()
	for {
		select {
		case conn := <-t.NetTransport.StreamCh():
			dispatching.Go(func() { t.dispatch(&countedConn{Conn: conn, totalRead: &totalRead}) })
		case <-t.down:
			return
		}
	}
}

// dispatch routes a stream once its first byte has arrived.
func (t *transport) dispatch(conn *countedConn) {
	defer context.AfterFunc(t.ctx, func() { conn.Close() })()
	conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	var first [1]byte
	if _, err := conn.Read(first[:]); err != nil {
		conn.Close()
		return
	}
	conn.SetReadDeadline(time.Time{})
	conn.first = first[:]
	if first[0] == tlsHandshakeByte {
		if t.onJoining == nil {
			conn.Close()
			return
		}
		t.onJoining(conn)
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
	totalRead *atomic.Int64 // bytes read by all streams
	read      atomic.Int64  // bytes read by this stream
	once      sync.Once
	// first is replayed by the next Read. It is owned by the single reader.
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
	if c.totalRead.Add(int64(n)) > maxBufferedBytes {
		return 0, errReceiveLimit
	}
	return n, err
}

func (c *countedConn) Close() error {
	c.once.Do(func() { c.totalRead.Add(-c.read.Load()) })
	return c.Conn.Close()
}
