// Package apitype declares the requests, documents and errors of the HTTP API. It has no
// dependencies, so that the server, the client and the engine can all use it.
//
// The comments on struct fields become the descriptions in the OpenAPI document, so write them for
// users. Package node/internal/fields describes the tags check, range and default.
//
// A type with the suffix Doc is the server's form of the type without it, which the Go client
// decodes. The two cannot be merged. Each contains values, results or dependencies, for which the
// server writes one struct per variant, with its own null and omitted fields. The client decodes
// all variants into one struct, whose field types and JSON encoding are public API. That also rules
// out embedding the shared fields, which would break struct literals.
// TestClientTypesMatchServerTypes in node/api keeps the pairs in sync.
package apitype
