// Package workflows has the tests of the API's subjects workflows and automation.
// Each test needs the whole server, so they share a package to link it only once.
package workflows
