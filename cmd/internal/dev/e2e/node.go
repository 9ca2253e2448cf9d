package e2e

import (
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// Node is one node of a mesh; its process may be killed and started again.
type Node struct {
	*Proc
	Mesh               *Mesh
	Name, ID           string
	Program            string // path of the coflux-node binary
	Dir, Log           string
	IP, netns          string // netns is empty on loopback
	HTTP, Gossip, Peer int
	Args, Env          []string
	ServesModules      bool         // whether it serves the flows module
	Starts             atomic.Int64 // number of times the process was started
	Client             *client.Client
}

// configureClient sets the URL and token of the node's client as the mesh requires.
func (n *Node) configureClient() {
	n.Client.Base, n.Client.Token = "http://"+n.Host(), n.Mesh.Token
	if n.Mesh.Token != "" {
		n.Client.Base = "https://" + n.Host()
	}
}

func (n *Node) Host() string { return net.JoinHostPort(n.IP, strconv.Itoa(n.HTTP)) }

// Start starts or restarts the node's process.
func (n *Node) Start() {
	n.Mesh.T.Helper()
	argv := append([]string{n.Program}, n.Args...)
	if n.netns != "" {
		argv = append([]string{"/usr/bin/env", "ip", "netns", "exec", n.netns}, argv...)
	}
	n.Starts.Add(1)
	env := append(n.Mesh.schemaEnv(), "COFLUX_NODE_PRINT_TOKENS=true") // tests read them from the log
	n.Proc = Launch(n.Mesh.T, n.Log, n.Mesh.Dir, argv, append(env, n.Env...)...)
}

// HardKill kills the node's process with SIGKILL.
func (n *Node) HardKill() {
	n.Mesh.T.Helper()
	n.Kill(n.Mesh.T)
}

// GracefulStop stops the node with SIGTERM, as an operator does.
func (n *Node) GracefulStop() {
	n.Mesh.T.Helper()
	n.Signal(n.Mesh.T, syscall.SIGTERM)
	if status := n.Wait(n.Mesh.T, 30*time.Second); status != 0 {
		n.Mesh.T.Errorf("%s exited with status %d after SIGTERM:\n%s", n.Name, status, n.CrashLog())
	}
}

// Tail returns the last lines of the node's log.
func (n *Node) Tail(lines int) string {
	data, _ := os.ReadFile(n.Log)
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return strings.Join(all[max(len(all)-lines, 0):], "\n")
}

// CrashLog returns the latest stack trace in the node's log, or else the end of the log.
func (n *Node) CrashLog() string {
	data, _ := os.ReadFile(n.Log)
	for _, marker := range []string{"\npanic: ", "\nfatal error: "} {
		if i := strings.LastIndex(string(data), marker); i >= 0 {
			return string(data[i+1 : min(i+4000, len(data))])
		}
	}
	return n.Tail(25)
}

// AwaitLog waits until the node's log matches pattern, and returns the captured group.
func (n *Node) AwaitLog(pattern string) (found string) {
	n.Mesh.T.Helper()
	Await(n.Mesh.T, WaitTimeout, func() string {
		data, _ := os.ReadFile(n.Log)
		match := regexp.MustCompile(pattern).FindStringSubmatch(string(data))
		if match == nil {
			return n.Name + " has not logged " + pattern
		}
		found = match[1]
		return ""
	})
	return found
}

// RemovedExitStatus is the exit status of a node that was removed from its mesh.
const RemovedExitStatus = 31

// repoCount returns the number of modules that the node is configured to serve.
func (n *Node) repoCount() (count int) {
	for _, arg := range n.Args {
		if arg == "--repo" {
			count++
		}
	}
	return count
}
