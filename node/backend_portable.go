//go:build !linux || portable

package node

import (
	"fmt"
	"net"
	"slices"

	"github.com/coflux-mesh/coflux/node/mesh/members"
)

// unenforced lists what this node's backend lacks, for 'coflux doctor'.
var unenforced = []string{
	"memory limits and CPU weights do not apply",
	"no memory, disk space, processes or CPU are reserved against tasks",
	"tasks run as the node's user",
	"a subprocess that leaves its process group can outlive its task",
	"background processes of shell commands end with their task",
	"the resource usage of running tasks and of the machine is not measured",
	"out-of-memory kills and writes beside deployed code are not reported",
	"after a crash of the node, calls that it had not started yet may use a retry",
}

// checkNetwork refuses addresses other than loopback. Other machines would repeat a lost node's
// tasks while their subprocesses may still run.
func (c Config) checkNetwork() error {
	const reason = "this node is for development and uses only loopback, because it cannot ensure that all processes of a lost task have ended"
	const remedy = "production nodes run on Linux"
	for _, option := range []struct{ flag, host string }{{"--bind", c.Bind}, {"--advertise", c.Advertise}} {
		if option.host != "" && !IsLoopback(option.host) {
			return fmt.Errorf("%s %s is not a loopback address: %s; use 127.0.0.1 (%s)", option.flag, option.host, reason, remedy)
		}
	}
	if i := slices.IndexFunc(c.Join, isRemote); i >= 0 {
		return fmt.Errorf("--join %s is not a loopback address: %s; use 127.0.0.1 (%s)", c.Join[i], reason, remedy)
	}
	if slices.ContainsFunc(members.KnownAddresses(c.DataDir), isRemote) {
		return fmt.Errorf("the data directory %s belongs to a mesh on other machines: %s; choose another --data-dir (%s)", c.DataDir, reason, remedy)
	}
	return nil
}

// isRemote reports whether host:port may be on another machine.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !IsLoopback(host)
}

// receivedPath returns "", because macOS has no file system in memory.
func receivedPath(string) string { return "" }
