package compat

import (
	"context"
	"net/http"
)

// DropsWorkerOptions reports whether the node at a base URL runs build 5e4fd66, given its response
// to a worker's handshake. That build ignores unknown workflow options. Later builds refuse them by
// their schema number.
func DropsWorkerOptions(ctx context.Context, client *http.Client, base string, handshake *http.Response) bool {
	if checksFields(handshake) {
		return false
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+since4ed3e10, nil)
	if err != nil {
		return false
	}
	res, err := client.Do(req)
	if err != nil {
		return false
	}
	discard(res)
	return res.StatusCode == http.StatusNotFound
}
