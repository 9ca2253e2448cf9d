// Package runs has the tests of the API's subjects runs and values.
// Each test needs the whole server, so they share a package to link it only once.
package runs
