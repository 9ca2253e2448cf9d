package api

import (
	"context"
	"net/http"
)

// traits is a set of the ways in which a route differs from others outside its handler. They are
// declared in the route's row.
type traits uint

const (
	// unaudited is for a POST or PUT route that changes nothing that a user controls: a query, data
	// produced by executions, or the calls of a connection, which its run lists. Denials are audited.
	unaudited traits = 1 << iota
	// auditedRead is for a GET route that exports all data, adds a machine or completes a login.
	auditedRead
	// auditedItems makes the node that serves a forwarded request audit each of its items.
	auditedItems

	// stateBody raises the limit of the body to maxStateBody.
	stateBody
	// ownBodyLimit leaves it to the handler to limit the body.
	ownBodyLimit

	// importsCode is for a route that makes a node import user code. The import may crash that
	// node, so a client must not retry on another if a forwarded request gets no response.
	importsCode

	// holdsBlobs is for a POST route whose blobs are for later requests, so it has no claim on them.
	holdsBlobs
	// claimsBlobs gives a request other than POST a claim on the blobs that it stores.
	claimsBlobs

	// anyHost accepts every host name: for probes, and clients that have not yet sent their token.
	anyHost
	// anyReferrer lets a page of another origin send a browser to the route.
	anyReferrer
	// opensDesk redirects a browser to the desk if the request is refused.
	opensDesk
	// readByPython is for a route whose values our Python package loads, whichever client asks.
	readByPython
)

type traitsKey struct{}

// withTraits returns a request that has the traits of its route.
func withTraits(r *http.Request, t traits) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), traitsKey{}, t))
}

// hasTrait reports whether the route of a request has a trait.
func hasTrait(r *http.Request, trait traits) bool {
	t, _ := r.Context().Value(traitsKey{}).(traits)
	return t&trait != 0
}
