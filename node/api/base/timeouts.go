package base

import (
	"io"
	"net/http"
	"time"
)

// BlobIdleTimeout is how long a transfer may stall.
const BlobIdleTimeout = 30 * time.Second

// IdleTimeoutReader reads a request body with an idle timeout but no overall deadline.
type IdleTimeoutReader struct {
	R       io.Reader
	Control *http.ResponseController
}

func (t *IdleTimeoutReader) Read(p []byte) (int, error) {
	_ = t.Control.SetReadDeadline(time.Now().Add(BlobIdleTimeout)) // some test writers do not support deadlines
	n, err := t.R.Read(p)
	if err == io.EOF {
		_ = t.Control.SetReadDeadline(time.Time{})
	}
	return n, err
}

// IdleTimeoutWriter is the counterpart of IdleTimeoutReader for responses.
type IdleTimeoutWriter struct {
	W       io.Writer
	Control *http.ResponseController
}

func (t *IdleTimeoutWriter) Write(p []byte) (int, error) {
	_ = t.Control.SetWriteDeadline(time.Now().Add(BlobIdleTimeout))
	return t.W.Write(p)
}

// BodyTimeout limits the time to receive a JSON body, and ReplyTimeout the time to write a regular
// response.
const (
	BodyTimeout  = 10 * time.Second
	ReplyTimeout = 30 * time.Second
)

const (
	// MaxAwait is the maximum timeout of await_run, in milliseconds.
	MaxAwait = 5 * 60 * 1000
	// RecheckInterval is how often a waiter rereads the state without being woken, because a view's
	// watch ends silently when the replica is restored from a snapshot.
	RecheckInterval = 5 * time.Second
)
