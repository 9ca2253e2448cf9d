package base

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// MaxBody limits the size of JSON bodies.
	MaxBody = 1 << 20
	// MaxStateBody replaces MaxBody for the trait StateBody. It leaves room for indentation.
	MaxStateBody = 2 * query.MaxVariableBytes
	// maxDiscarded is how much of an oversized body is read beyond its limit.
	maxDiscarded = 256 << 20
)

// LimitBody returns the JSON body of a request, limited to the size that its route allows.
func LimitBody(w http.ResponseWriter, r *http.Request) io.ReadCloser {
	if HasTrait(r, StateBody) { // may take longer than BodyTimeout
		body := struct {
			io.Reader
			io.Closer
		}{&IdleTimeoutReader{r.Body, http.NewResponseController(w)}, r.Body}
		return &LimitedBody{http.MaxBytesReader(w, body, MaxStateBody), r.Body}
	}
	return &LimitedBody{http.MaxBytesReader(w, r.Body, MaxBody), r.Body}
}

// LimitedBody discards the rest of an oversized body, until the read deadline. Many clients read
// the response only after they have sent the whole request, and would otherwise see a broken
// connection instead of the refusal.
type LimitedBody struct {
	io.ReadCloser
	Unlimited io.Reader
}

func (b *LimitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		_, _ = io.CopyN(io.Discard, b.Unlimited, maxDiscarded) // the request is refused either way
	}
	return n, err
}

// BodyTooLarge returns the refusal of a body that exceeds the given limit.
func BodyTooLarge(limit int64) *apitype.Error {
	e := &apitype.Error{Code: core.CodeTooLarge, Details: map[string]int64{"limit": limit},
		Message: fmt.Sprintf("the request is larger than the maximum of %d MiB", limit>>20),
		Hint:    "send a larger argument or event with the Python client, or use a File parameter"}
	switch limit {
	case MaxStateBody:
		e.Message += fmt.Sprintf(", and the value of a state can be at most %d MiB", query.MaxVariableBytes>>20)
		e.Hint = "store the data elsewhere, and its location in the state"
	case apitype.MaxBlobSize:
		e.Message = fmt.Sprintf("the upload is larger than the maximum of %d GiB", limit>>30)
		e.Hint = "split it, or store it elsewhere and pass its location"
	}
	return e
}
