// Package apitest serves the whole API from a node in memory, and validates each request and
// response of a test against the OpenAPI document.
package apitest
