//go:build !portable

package config

// Unenforced lists what this node's backend lacks, for 'coflux doctor'.
var Unenforced []string

// checkNetwork returns nil, because a node on Linux may use any address.
func (Config) checkNetwork() error { return nil }

// CheckListenAddress returns nil for the same reason.
func CheckListenAddress(_, _ string) error { return nil }

// ReceivedPath returns the agent's ReceivedPath.
func ReceivedPath(nodeID string) string { return "/dev/shm/coflux-received-" + nodeID }
