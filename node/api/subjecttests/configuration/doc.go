// Package configuration has the tests of the API's subjects access, state and deploy.
// Each test needs the whole server, so they share a package to link it only once.
package configuration
