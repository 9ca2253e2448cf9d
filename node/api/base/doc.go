// Package base has what the handlers of all subjects use: the dependencies of the API, access
// checks, requests, replies and errors.
package base
