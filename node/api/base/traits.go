package base

import (
	"context"
	"net/http"
)

// Traits is a set of the ways in which a route differs from others outside its handler. They are
// declared in the route's row.
type Traits uint

const (
	// Unaudited is for a POST or PUT route that changes nothing that a user controls: a query, data
	// produced by executions, or the calls of a connection, which its run lists. Denials are audited.
	Unaudited Traits = 1 << iota
	// AuditedRead is for a GET route that exports all data, adds a machine or completes a login.
	AuditedRead
	// AuditedItems makes the node that serves a forwarded request audit each of its items.
	AuditedItems

	// StateBody raises the limit of the body to MaxStateBody.
	StateBody
	// WebhookBody raises it to MaxWebhookBody.
	WebhookBody
	// StreamedBody exempts a route from the Budget. Its handler must limit the body, and read it
	// in constant memory.
	StreamedBody

	// ImportsCode is for a route that makes a node import user code. The import may crash that
	// node, so a client must not retry on another if a forwarded request gets no response.
	ImportsCode

	// HoldsBlobs is for a POST route whose blobs are for later requests, so it has no claim on them.
	HoldsBlobs
	// ClaimsBlobs gives a request other than POST a claim on the blobs that it stores.
	ClaimsBlobs

	// AnyHost accepts every host name: for probes, and clients that have not yet sent their token.
	AnyHost
	// AnyReferrer lets a page of another origin send a browser to the route.
	AnyReferrer
	// OpensDesk redirects a browser to the desk if the request is refused.
	OpensDesk
	// ReadByPython is for a route whose values our Python package loads, whichever client asks.
	ReadByPython
)

type traitsKey struct{}

// WithTraits returns a request that has the traits of its route.
func WithTraits(r *http.Request, t Traits) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), traitsKey{}, t))
}

// HasTrait reports whether the route of a request has a trait.
func HasTrait(r *http.Request, trait Traits) bool {
	t, _ := r.Context().Value(traitsKey{}).(Traits)
	return t&trait != 0
}
