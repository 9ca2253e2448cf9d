package base

import (
	"fmt"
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
	// MaxWebhookBody replaces MaxBody for the trait WebhookBody. GitHub sends at most 25 MB.
	MaxWebhookBody = 25 << 20
	// maxDiscarded is how much of a refused body is read and discarded.
	maxDiscarded = 256 << 20
)

// bodyLimit returns the size of the largest body that the route of a request accepts.
func bodyLimit(r *http.Request) int64 {
	switch {
	case HasTrait(r, StateBody):
		return MaxStateBody
	case HasTrait(r, WebhookBody):
		return MaxWebhookBody
	}
	return MaxBody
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
