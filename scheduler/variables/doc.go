// Package variables decides reads and writes of variables, which users know as coflux.State, and the
// locks that runs take on them. Environment variables are in package deployments.
package variables
