// Package api is the HTTP server of a node. It turns HTTP requests into scheduler requests, and
// views of the state into documents. It has the route table, whose handlers are in the packages
// below it.
package api
