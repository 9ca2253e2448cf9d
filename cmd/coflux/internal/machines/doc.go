// Package machines has the commands for nodes, workers, pools and backups, and the local meshes of
// dev and bench.
package machines
