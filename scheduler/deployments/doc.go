// Package deployments registers manifests, and keeps the versions of deployed code and of
// environment variables.
package deployments
