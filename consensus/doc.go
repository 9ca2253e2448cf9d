// Package consensus hosts Raft: one committed log of opaque entries applied to a Machine, cluster
// membership, and quorum checks.
package consensus
