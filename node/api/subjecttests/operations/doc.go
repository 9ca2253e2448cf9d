// Package operations has the tests of the API's subjects machines and monitoring.
// Each test needs the whole server, so they share a package to link it only once.
package operations
