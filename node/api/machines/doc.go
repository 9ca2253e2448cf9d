// Package machines has the handlers for nodes, workers and pools, and the health and backups of the
// mesh.
package machines
