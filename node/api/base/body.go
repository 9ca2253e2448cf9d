package base

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Body replaces the body of every request whose route lacks the trait StreamedBody. On first use,
// it reads the whole body into memory, within the node's Budget. A body that is never used, such as
// that of an unauthorized request, costs nothing.
type Body struct {
	// Limit is the maximum size. A handler can lower it before the first use.
	Limit int64

	budget *Budget
	w      http.ResponseWriter
	r      *http.Request
	source io.ReadCloser
	sender string // "" for all senders that are not authenticated

	isLoaded   bool
	data       []byte
	err        error
	offset     int    // of Read
	received   int64  // bytes that the budget has counted
	endParsing func() // nil until parsing has begun
}

// NewBody returns the Body for a request. The caller must call Release.
func (s *Service) NewBody(w http.ResponseWriter, r *http.Request) *Body {
	return &Body{Limit: bodyLimit(r), budget: s.Budget, w: w, r: r, source: r.Body}
}

// RequestBody returns the Body of a request, or nil if it has none or its route streams it.
func RequestBody(r *http.Request) *Body {
	b, _ := r.Body.(*Body)
	return b
}

// SetSender identifies the authenticated sender, whose part of the budget the body uses. It does
// nothing if b is nil or has already been read.
func (b *Body) SetSender(sender string) {
	if b != nil && !b.isLoaded {
		b.sender = sender
	}
}

// Bytes returns the whole body, once the budget has the memory to parse it.
func (b *Body) Bytes() ([]byte, error) {
	if !b.isLoaded {
		b.isLoaded = true
		b.data, b.err = b.load()
	}
	return b.data, b.err
}

func (b *Body) Read(p []byte) (int, error) {
	data, err := b.Bytes()
	if b.offset >= len(data) {
		return 0, cmp.Or(err, io.EOF)
	}
	n := copy(p, data[b.offset:])
	b.offset += n
	return n, nil
}

// Close does nothing, because the server closes the original body.
func (b *Body) Close() error { return nil }

func (b *Body) load() ([]byte, error) {
	control := http.NewResponseController(b.w)
	chunks, err := b.receive(control)
	if err != nil {
		b.Release()
		err = b.abandon(err)
	}
	// Receiving may have used up the deadline. Some test writers do not support deadlines.
	_ = control.SetWriteDeadline(time.Now().Add(parseTimeout + ReplyTimeout))
	if err != nil {
		return nil, err
	}
	_ = control.SetReadDeadline(time.Time{}) // set by withGuards
	var size, cost int64
	for _, chunk := range chunks {
		size += int64(len(chunk))
		cost += parseCost(chunk)
	}
	if b.endParsing, err = b.budget.BeginParsing(b.r.Context(), size, cost); err != nil {
		return nil, err
	}
	return bytes.Join(chunks, nil), nil
}

// receive reads the body in chunks, and counts each once it has arrived. Announcing a large body
// therefore takes nothing from other senders.
func (b *Body) receive(control *http.ResponseController) (chunks [][]byte, err error) {
	source := b.source
	switch { // large bodies may take longer than BodyTimeout
	case HasTrait(b.r, StateBody):
		source = io.NopCloser(&IdleTimeoutReader{source, control})
	case HasTrait(b.r, WebhookBody):
		_ = control.SetReadDeadline(time.Now().Add(ReplyTimeout))
	}
	source = http.MaxBytesReader(b.w, source, b.Limit)
	for {
		chunk, err := io.ReadAll(io.LimitReader(source, smallBody))
		if err != nil {
			return nil, err
		}
		// The first chunk is free, so that large bodies never cause the refusal of a small one.
		if len(chunks) > 0 && len(chunk) > 0 {
			if err := b.budget.Receive(b.sender, int64(len(chunk))); err != nil {
				return nil, err
			}
			b.received += int64(len(chunk))
		}
		chunks = append(chunks, chunk)
		if len(chunk) < smallBody {
			return chunks, nil
		}
	}
}

// abandon returns the refusal of a body that receive has failed to read.
func (b *Body) abandon(err error) error {
	if !errors.As(err, new(*http.MaxBytesError)) && !errors.As(err, new(*apitype.Error)) {
		b.w.Header().Set("Connection", "close") // do not wait for the rest of the body
		return &apitype.Error{Code: core.CodeBadRequest, Message: "the request body was not received"}
	}
	// Many clients read the response only after they have sent the whole request, and would
	// otherwise see a broken connection instead of the refusal. The read deadline still applies.
	_, _ = io.CopyN(io.Discard, b.source, maxDiscarded)
	return err
}

// EndParsing returns the memory for parsing to the budget. The body can still be forwarded. It does
// nothing if b is nil.
func (b *Body) EndParsing() {
	if b != nil && b.endParsing != nil {
		b.endParsing()
	}
}

// Release drops the body, and returns all its memory to the budget. It can be called repeatedly.
func (b *Body) Release() {
	b.EndParsing()
	b.data = nil
	if b.received > 0 {
		b.budget.Release(b.sender, b.received)
		b.received = 0
	}
}
