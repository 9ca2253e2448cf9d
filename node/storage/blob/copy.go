package blob

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"sync"
)

const (
	// chunkSize is large enough to make system calls cheap, and small enough for a CPU's cache.
	chunkSize = 256 << 10
	// pipelineDepth is the number of chunks by which hashing may lag behind writing.
	pipelineDepth = 4
)

var chunks = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// copyHash copies r to w until EOF or until ctx is done, and returns the key and size of the
// content.
func copyHash(ctx context.Context, w io.Writer, r io.Reader) (key string, size int64, err error) {
	h := hasher{sum: sha256.New()}
	r = &contextReader{ctx, r}
	for err == nil {
		chunk := chunks.Get().(*[chunkSize]byte)
		var n int
		if n, err = fill(r, chunk[:]); n > 0 {
			if _, writeErr := w.Write(chunk[:n]); writeErr != nil {
				err = writeErr
			}
		}
		size += int64(n)
		h.add(chunk[:n], size > largeSize && w != io.Discard)
	}
	if key = h.finish(); err != io.EOF {
		return "", size, err
	}
	return key, size, nil
}

// fill is like io.ReadFull, but returns the reader's own error, so that the end of the content is
// distinct from a truncated HTTP body.
func fill(r io.Reader, b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var read int
		read, err = r.Read(b[n:])
		n += read
	}
	return n, err
}

// hasher hashes chunks in order, and returns them to their pool.
type hasher struct {
	sum   hash.Hash
	queue chan []byte // nil until a chunk is hashed in the background
	wg    sync.WaitGroup
}

func (h *hasher) add(chunk []byte, inBackground bool) {
	if h.queue == nil && inBackground {
		h.queue = make(chan []byte, pipelineDepth)
		h.wg.Go(func() {
			for chunk := range h.queue {
				h.consume(chunk)
			}
		})
	}
	if h.queue == nil {
		h.consume(chunk)
		return
	}
	h.queue <- chunk
}

func (h *hasher) consume(chunk []byte) {
	h.sum.Write(chunk) // never fails
	chunks.Put((*[chunkSize]byte)(chunk[:chunkSize]))
}

// finish returns the key of the content.
func (h *hasher) finish() string {
	if h.queue != nil {
		close(h.queue)
		h.wg.Wait()
	}
	return hex.EncodeToString(h.sum.Sum(nil))
}

// contextReader fails once its context is done. It deliberately hides the other methods of r.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r *contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(b)
}
