package transport

import (
	"bufio"
	"net"
	"sync"
)

// maxRecordSize is the most data that a TLS record holds.
const maxRecordSize = 16 << 10

var coalesceBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 128<<10) }}

// coalescingConn lies beneath a TLS connection, which writes each record separately. It combines
// the records of a large write, because each one would cost a system call and wake up the receiver.
type coalescingConn struct {
	net.Conn
	batch sync.Mutex // held during coalesce

	mu     sync.Mutex    // guards the fields below; TLS may also write while it reads
	buffer *bufio.Writer // set during coalesce
	err    error         // a failed flush, after which the stream has a gap
}

func (c *coalescingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return 0, c.err
	case c.buffer != nil:
		return c.buffer.Write(b)
	}
	return c.Conn.Write(b)
}

// coalesce writes b to the TLS connection above c. Nothing remains buffered when it returns.
func (c *coalescingConn) coalesce(encrypted net.Conn, b []byte) (int, error) {
	c.batch.Lock()
	defer c.batch.Unlock()
	buffer := coalesceBuffers.Get().(*bufio.Writer)
	defer coalesceBuffers.Put(buffer)
	buffer.Reset(c.Conn)
	c.mu.Lock()
	c.buffer = buffer
	c.mu.Unlock()

	n, err := encrypted.Write(b)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.buffer = nil
	if err := buffer.Flush(); err != nil {
		c.err = err
		return 0, err
	}
	return n, err
}
