package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// waitTimeout is how long a test waits for an expected event. It allows for a busy machine.
const waitTimeout = 2 * time.Minute

// node is one node of a mesh; its process may be killed and started again.
type node struct {
	*proc
	m                  *mesh
	name, id           string
	program            string // path of the coflux-node binary
	dir, log           string
	ip, netns          string // netns is empty on loopback
	http, gossip, peer int
	args, env          []string
	servesModules      bool         // whether it serves the flows module
	starts             atomic.Int64 // number of times the process was started
	client             *client.Client
}

// mesh is a mesh of real processes that share a code directory.
type mesh struct {
	t         *testing.T
	dir       string
	code      string // the module's directory, with effects and gates
	nodes     []*node
	workspace string
	program   string   // the binary for new nodes
	env       []string // the environment for new nodes
	token     string   // the client token; "" if none is needed
	hist      *history
	transport *http.Transport
	retries   map[string]int // allowed retries, by token
}

// newMesh returns a mesh with no nodes and a directory that contains the flows module.
func newMesh(t *testing.T) *mesh {
	t.Helper()
	m := &mesh{t: t, dir: t.TempDir(), program: filepath.Join(bin, "coflux-node"), transport: client.Transport(), hist: newHistory(), retries: map[string]int{}}
	m.code = filepath.Join(m.dir, "code")
	if err := os.Mkdir(m.code, 0o700); err != nil {
		t.Fatal(err)
	}
	m.write("flows.py", flows)
	t.Cleanup(m.close)
	return m
}

// startMesh starts a mesh of n nodes and waits until all are ready.
func startMesh(t *testing.T, n int, args ...string) *mesh {
	t.Helper()
	m := newMesh(t)
	for range n {
		m.add(append([]string{"--repo", "flows"}, args...)...)
	}
	m.ready()
	return m
}

func (m *mesh) write(file, text string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.code, file), []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// add starts another node on loopback. The first node creates the mesh.
func (m *mesh) add(args ...string) *node {
	m.t.Helper()
	return m.addAt("127.0.0.1", "", args...)
}

// addAt starts another node, in the network namespace netns if it is not empty.
func (m *mesh) addAt(ip, netns string, args ...string) *node {
	m.t.Helper()
	i := len(m.nodes) + 1
	base := freePorts(m.t)
	n := &node{m: m, name: "n" + strconv.Itoa(i), program: m.program, ip: ip, netns: netns, http: base, gossip: base + 1, peer: base + 2}
	n.dir, n.log = filepath.Join(m.dir, n.name), filepath.Join(m.dir, n.name+".log")
	n.env = m.env
	n.client = &client.Client{HTTPClient: &http.Client{Transport: m.transport}, DialPatience: time.Nanosecond, AttemptTimeout: 12 * time.Second}
	n.configureClient()
	n.args = append([]string{"--name", n.name, "--data-dir", n.dir, "--path", m.code, "--http-port", strconv.Itoa(n.http),
		"--gossip-port", strconv.Itoa(n.gossip), "--peer-port", strconv.Itoa(n.peer), "--drain-timeout", "3s"}, args...)
	if i > 1 {
		n.args = append(n.args, "--join", net.JoinHostPort(m.nodes[0].ip, strconv.Itoa(m.nodes[0].gossip)))
	}
	n.servesModules = slices.Contains(args, "--repo")
	m.nodes = append(m.nodes, n)
	n.start()
	return n
}

// configureClient sets the URL and token of the node's client as the mesh requires.
func (n *node) configureClient() {
	n.client.Base, n.client.Token = "http://"+n.host(), n.m.token
	if n.m.token != "" {
		n.client.Base = "https://" + n.host()
	}
}

func (n *node) host() string { return net.JoinHostPort(n.ip, strconv.Itoa(n.http)) }

// start starts or restarts the node's process.
func (n *node) start() {
	n.m.t.Helper()
	argv := append([]string{n.program}, n.args...)
	if n.netns != "" {
		argv = append([]string{"/usr/bin/env", "ip", "netns", "exec", n.netns}, argv...)
	}
	n.starts.Add(1)
	n.proc = launch(n.m.t, n.log, n.m.dir, argv, n.env...)
}

// hardKill kills the node's process with SIGKILL.
func (n *node) hardKill() {
	n.m.t.Helper()
	n.kill(n.m.t)
}

// gracefulStop stops the node with SIGTERM, as an operator does.
func (n *node) gracefulStop() {
	n.m.t.Helper()
	n.signal(n.m.t, syscall.SIGTERM)
	if status := n.wait(n.m.t, 30*time.Second); status != 0 {
		n.m.t.Errorf("%s exited with status %d after SIGTERM:\n%s", n.name, status, n.crashLog())
	}
}

// tail returns the last lines of the node's log.
func (n *node) tail(lines int) string {
	data, _ := os.ReadFile(n.log)
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return strings.Join(all[max(len(all)-lines, 0):], "\n")
}

// crashLog returns the latest stack trace in the node's log, or else the end of the log.
func (n *node) crashLog() string {
	data, _ := os.ReadFile(n.log)
	for _, marker := range []string{"\npanic: ", "\nfatal error: "} {
		if i := strings.LastIndex(string(data), marker); i >= 0 {
			return string(data[i+1 : min(i+4000, len(data))])
		}
	}
	return n.tail(25)
}

func (m *mesh) close() {
	var wg sync.WaitGroup
	for _, n := range m.nodes {
		if n.proc == nil {
			continue
		}
		_ = n.cmd.Process.Signal(syscall.SIGCONT)
		_ = n.cmd.Process.Signal(syscall.SIGKILL)
		wg.Go(func() { <-n.done })
	}
	wg.Wait()
	m.transport.CloseIdleConnections()
	if m.t.Failed() {
		for _, n := range m.nodes {
			m.t.Logf("log tail of %s:\n%s", n.name, n.crashLog())
		}
	}
	m.cleanUpProcesses()
}

// running returns the nodes whose processes are running.
func (m *mesh) running() (up []*node) {
	for _, n := range m.nodes {
		if n.proc != nil && n.proc.running() {
			up = append(up, n)
		}
	}
	return up
}

// ready waits until all running nodes see each other, vote, follow a leader and serve the module.
func (m *mesh) ready() {
	m.t.Helper()
	start := time.Now()
	await(m.t, waitTimeout, m.readinessProblem)
	for _, n := range m.nodes {
		if n.id == "" {
			m.identify(n)
		}
	}
	if m.workspace == "" {
		m.findWorkspace()
	}
	m.t.Logf("%d nodes were ready after %s", len(m.running()), time.Since(start).Round(time.Millisecond))
}

func (m *mesh) readinessProblem() string {
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Second)
	defer cancel()
	up := m.running()
	for _, n := range m.nodes {
		if n.proc == nil || n.proc.running() {
			continue
		}
		if status := n.cmd.ProcessState.ExitCode(); status > 0 && status != removedExitStatus {
			m.t.Fatalf("%s exited with status %d", n.name, status)
		}
	}
	for _, n := range up {
		if err := n.client.Readyz(ctx); err != nil {
			return fmt.Sprintf("%s is not ready: %v", n.name, err)
		}
		doc, err := n.client.Nodes(ctx)
		if err != nil {
			return fmt.Sprintf("cannot list the nodes on %s: %v", n.name, err)
		}
		alive, voters := 0, 0
		for _, member := range doc.Value.Nodes {
			if member.Self && len(member.Modules) < n.repoCount() { // modules still being imported are not listed
				return fmt.Sprintf("%s has imported %d of %d modules", n.name, len(member.Modules), n.repoCount())
			}
			if member.State == "alive" {
				alive++
			}
			if member.Role == "leader" || member.Role == "voter" {
				voters++
			}
		}
		if alive != len(up) || voters < len(up) || doc.Value.Leader == nil || !doc.Value.Quorum {
			return fmt.Sprintf("%s sees %d live nodes and %d voters, want %d", n.name, alive, voters, len(up))
		}
	}
	return m.servingProblem(ctx, up)
}

// repoCount returns the number of modules that the node is configured to serve.
func (n *node) repoCount() (count int) {
	for _, arg := range n.args {
		if arg == "--repo" {
			count++
		}
	}
	return count
}

// servingProblem returns a message if some nodes do not serve the module yet, or "" if all do.
func (m *mesh) servingProblem(ctx context.Context, up []*node) string {
	workspaces, err := up[0].client.Workspaces(ctx)
	if err != nil {
		return err.Error()
	}
	serving := 0
	for id := range workspaces.Value {
		sessions, err := up[0].client.Sessions(ctx, id)
		if err != nil {
			return err.Error()
		}
		for _, s := range sessions.Value {
			if s.Connected && len(s.Targets) > 0 {
				serving++
			}
		}
	}
	want := 0
	for _, n := range up {
		if n.servesModules {
			want++
		}
	}
	if serving != want {
		return fmt.Sprintf("%d of %d nodes are serving", serving, want)
	}
	return ""
}

func (m *mesh) identify(n *node) {
	m.t.Helper()
	doc, err := n.client.Nodes(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	for _, member := range doc.Value.Nodes {
		if member.Self {
			n.id = member.ID
		}
	}
}

func (m *mesh) findWorkspace() {
	m.t.Helper()
	doc, err := m.running()[0].client.Workspaces(m.t.Context())
	if err != nil || len(doc.Value) != 1 {
		m.t.Fatalf("workspaces %v, %v", doc.Value, err)
	}
	m.workspace = slices.Collect(maps.Keys(doc.Value))[0]
}

// leader waits until a running node is known to be the leader, and returns it.
func (m *mesh) leader() (found *node) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		for _, queried := range m.running() {
			ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Second)
			doc, err := queried.client.Nodes(ctx)
			cancel()
			if err != nil || doc.Value.Leader == nil || !doc.Value.Quorum {
				continue
			}
			for _, n := range m.running() {
				if n.id == *doc.Value.Leader {
					found = n
					return ""
				}
			}
		}
		return "no leader has been elected"
	})
	return found
}

// others returns the running nodes except the given ones.
func (m *mesh) others(except ...*node) []*node {
	return slices.DeleteFunc(m.running(), func(n *node) bool { return slices.Contains(except, n) })
}

var ports struct {
	sync.Mutex
	next int
}

// freePorts finds three consecutive free ports below the ephemeral range.
func freePorts(t *testing.T) int {
	t.Helper()
	ports.Lock()
	defer ports.Unlock()
	if ports.next == 0 {
		ports.next = 10000 + 3*rand.IntN(3000)
	}
	for range 500 {
		base := ports.next
		ports.next += 3
		if isPortFree(base) && isPortFree(base+1) && isPortFree(base+2) {
			return base
		}
	}
	t.Fatal("no free ports on loopback")
	return 0
}

func isPortFree(port int) bool {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	tcp, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	_ = udp.Close()
	return true
}
