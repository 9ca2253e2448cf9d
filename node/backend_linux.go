//go:build !portable

package node

// unenforced lists what this node's backend lacks, for 'coflux doctor'.
var unenforced []string

// checkNetwork returns nil, because a node on Linux may use any address.
func (Config) checkNetwork() error { return nil }

// CheckListenAddress returns nil for the same reason.
func CheckListenAddress(_, _ string) error { return nil }

// receivedPath returns the agent's ReceivedPath.
func receivedPath(nodeID string) string { return "/dev/shm/coflux-received-" + nodeID }
