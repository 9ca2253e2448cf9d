// Package apitype declares the requests, documents and errors of the HTTP API. It has no
// dependencies, so that the server, the client and the engine can all use it.
//
// The comments on struct fields become the descriptions in the OpenAPI document, so write them for
// users. The tags check, range and default are for the server; package node/internal/fields
// describes them.
package apitype
