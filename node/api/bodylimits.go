package api

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// maxBody limits the size of JSON bodies.
	maxBody = 1 << 20
	// maxStateBody replaces maxBody for the trait stateBody. It leaves room for indentation.
	maxStateBody = 2 * core.MaxVariableBytes
	// maxDiscarded is how much of an oversized body is read beyond its limit.
	maxDiscarded = 256 << 20
)

// limitBody returns the JSON body of a request, limited to the size that its route allows.
func limitBody(w http.ResponseWriter, r *http.Request) io.ReadCloser {
	if hasTrait(r, stateBody) { // may take longer than bodyTimeout
		body := struct {
			io.Reader
			io.Closer
		}{&idleTimeoutReader{r.Body, http.NewResponseController(w)}, r.Body}
		return &limitedBody{http.MaxBytesReader(w, body, maxStateBody), r.Body}
	}
	return &limitedBody{http.MaxBytesReader(w, r.Body, maxBody), r.Body}
}

// limitedBody discards the rest of an oversized body, until the read deadline. Many clients read
// the response only after they have sent the whole request, and would otherwise see a broken
// connection instead of the refusal.
type limitedBody struct {
	io.ReadCloser
	unlimited io.Reader
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		_, _ = io.CopyN(io.Discard, b.unlimited, maxDiscarded) // the request is refused either way
	}
	return n, err
}

// bodyTooLarge returns the refusal of a body that exceeds the given limit.
func bodyTooLarge(limit int64) *apitype.Error {
	e := &apitype.Error{Code: core.CodeTooLarge, Details: map[string]int64{"limit": limit},
		Message: fmt.Sprintf("the request is larger than the maximum of %d MiB", limit>>20),
		Hint:    "send a larger argument or event with the Python client, or use a File parameter"}
	switch limit {
	case maxStateBody:
		e.Message += fmt.Sprintf(", and the value of a state can be at most %d MiB", core.MaxVariableBytes>>20)
		e.Hint = "store the data elsewhere, and its location in the state"
	case apitype.MaxBlobSize:
		e.Message = fmt.Sprintf("the upload is larger than the maximum of %d GiB", limit>>30)
		e.Hint = "split it, or store it elsewhere and pass its location"
	}
	return e
}
