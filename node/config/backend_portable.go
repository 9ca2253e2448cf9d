//go:build !linux || portable

package config

import (
	"fmt"
	"net"
	"slices"

	"github.com/coflux-mesh/coflux/node/mesh/members"
)

// Unenforced lists what this node's backend lacks, for 'coflux doctor'.
var Unenforced = []string{
	"memory limits and CPU weights do not apply",
	"no memory, disk space, processes or CPU are reserved against tasks",
	"tasks run as the node's user",
	"a subprocess that leaves its process group can outlive its task",
	"background processes of shell commands end with their task",
	"the resource usage of running tasks and of the machine is not measured",
	"out-of-memory kills and writes beside deployed code are not reported",
	"after a crash of the node, calls that it had not started yet may use a retry",
}

// loopbackOnly explains the refusals below. Other machines would repeat a lost node's tasks while
// their subprocesses may still run.
const loopbackOnly = "a node on macOS is for development and uses only loopback, because it cannot ensure that all processes of a lost task have ended. Production nodes run on Linux"

// checkNetwork refuses addresses other than loopback.
func (c Config) checkNetwork() error {
	for _, option := range []struct{ flag, host string }{{"--bind", c.Bind}, {"--advertise", c.Advertise}} {
		if option.host != "" && !IsLoopback(option.host) {
			return notLoopback(option.flag, option.host)
		}
	}
	if i := slices.IndexFunc(c.Join, isRemote); i >= 0 {
		return notLoopback("--join", c.Join[i])
	}
	if slices.ContainsFunc(members.KnownAddresses(c.DataDir), isRemote) {
		return fmt.Errorf("the data directory %s belongs to a mesh on other machines: choose another --data-dir; %s", c.DataDir, loopbackOnly)
	}
	return nil
}

// CheckListenAddress returns an error if a flag's host:port would open a node to other machines.
func CheckListenAddress(flag, address string) error {
	if isRemote(address) {
		return notLoopback(flag, address)
	}
	return nil
}

func notLoopback(flag, address string) error {
	return fmt.Errorf("%s %s is not a loopback address: use 127.0.0.1; %s", flag, address, loopbackOnly)
}

// isRemote reports whether host:port may be on another machine.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && !IsLoopback(host)
}

// ReceivedPath returns "", because macOS has no file system in memory.
func ReceivedPath(string) string { return "" }
