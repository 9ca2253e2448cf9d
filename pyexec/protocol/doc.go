// Package protocol defines what a node and its Python processes exchange: jobs, values, manifests,
// and the requests and replies of a running function. Package pyexec sends and receives them, and
// an agent serves the requests by implementing [Caller].
package protocol
