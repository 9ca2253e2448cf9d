package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/datadir"
)

// Mesh is a mesh of real processes that share a code directory.
type Mesh struct {
	T         *testing.T
	Dir       string
	Code      string // the module's directory, with effects and gates
	Nodes     []*Node
	Workspace string
	Program   string   // the binary for new nodes
	Env       []string // the environment for new nodes
	Token     string   // the client token; "" if none is needed
	History   *History
	Transport *http.Transport
	Retries   map[string]int // allowed retries, by token
	// DelaySchema makes the mesh raise its schema number only on first need, as on its first day in
	// production. Otherwise it starts with the newest, and older versions cannot join.
	DelaySchema bool
}

// NewMesh returns a mesh with no nodes and a directory that contains the flows module.
func NewMesh(t *testing.T) *Mesh {
	t.Helper()
	m := &Mesh{T: t, Dir: t.TempDir(), Program: filepath.Join(Bin, "coflux-node"), Transport: client.Transport(), History: newHistory(), Retries: map[string]int{}}
	m.DelaySchema = DelaySchema
	m.Code = filepath.Join(m.Dir, "code")
	if err := os.Mkdir(m.Code, 0o700); err != nil {
		t.Fatal(err)
	}
	m.Write("flows.py", Flows)
	t.Cleanup(m.close)
	return m
}

// StartMesh starts a mesh of n nodes and waits until all are ready.
func StartMesh(t *testing.T, n int, args ...string) *Mesh {
	t.Helper()
	m := NewMesh(t)
	for range n {
		m.Add(append([]string{"--repo", "flows"}, args...)...)
	}
	m.Ready()
	return m
}

// Add starts another node on loopback. The first node creates the mesh.
func (m *Mesh) Add(args ...string) *Node {
	m.T.Helper()
	return m.AddAt("127.0.0.1", "", args...)
}

// AddAt starts another node, in the network namespace netns if it is not empty.
func (m *Mesh) AddAt(ip, netns string, args ...string) *Node {
	m.T.Helper()
	i := len(m.Nodes) + 1
	base := FreePorts(m.T)
	n := &Node{Mesh: m, Name: "n" + strconv.Itoa(i), Program: m.Program, IP: ip, netns: netns, HTTP: base, Gossip: base + 1, Peer: base + 2}
	n.Dir, n.Log = filepath.Join(m.Dir, n.Name), filepath.Join(m.Dir, n.Name+".log")
	// A directory that the test has prepared, such as a mounted disk, gets a real first start.
	if _, err := os.Stat(n.Dir); err != nil && filepath.Dir(n.Program) == Bin {
		datadir.Seed(m.T, n.Dir)
	}
	n.Env = m.Env
	n.Client = &client.Client{HTTPClient: &http.Client{Transport: m.Transport}, DialPatience: time.Nanosecond, AttemptTimeout: 12 * time.Second}
	n.configureClient()
	n.Args = append([]string{"--name", n.Name, "--data-dir", n.Dir, "--path", m.Code, "--http-port", strconv.Itoa(n.HTTP),
		"--gossip-port", strconv.Itoa(n.Gossip), "--peer-port", strconv.Itoa(n.Peer), "--drain-timeout", "3s"}, args...)
	if i > 1 {
		n.Args = append(n.Args, "--join", net.JoinHostPort(m.Nodes[0].IP, strconv.Itoa(m.Nodes[0].Gossip)))
	}
	n.ServesModules = slices.Contains(args, "--repo")
	m.Nodes = append(m.Nodes, n)
	n.Start()
	return n
}

func (m *Mesh) close() {
	var wg sync.WaitGroup
	for _, n := range m.Nodes {
		if n.Proc == nil {
			continue
		}
		_ = n.Cmd.Process.Signal(syscall.SIGCONT)
		_ = n.Cmd.Process.Signal(syscall.SIGKILL)
		wg.Go(func() { <-n.Done })
	}
	wg.Wait()
	for _, n := range m.Nodes {
		_ = os.Remove("/dev/shm/coflux-received-" + n.ID) // a killed node leaves it for its next start
	}
	m.Transport.CloseIdleConnections()
	if m.T.Failed() {
		for _, n := range m.Nodes {
			m.T.Logf("log tail of %s:\n%s", n.Name, n.CrashLog())
		}
	}
	m.cleanUpProcesses()
}

// Running returns the nodes whose processes are running.
func (m *Mesh) Running() (up []*Node) {
	for _, n := range m.Nodes {
		if n.Proc != nil && n.Proc.Running() {
			up = append(up, n)
		}
	}
	return up
}

// Ready waits until all running nodes see each other, vote, follow a leader and serve the module.
// Unless DelaySchema is set, they must also use the newest schema.
func (m *Mesh) Ready() {
	m.T.Helper()
	start := time.Now()
	Await(m.T, WaitTimeout, m.readinessProblem)
	for _, n := range m.Nodes {
		if n.ID == "" {
			m.identify(n)
			if !m.DelaySchema {
				n.awaitNewestSchema()
			}
		}
	}
	if m.Workspace == "" {
		m.FindWorkspace()
	}
	m.T.Logf("%d nodes were ready after %s", len(m.Running()), time.Since(start).Round(time.Millisecond))
}

func (m *Mesh) readinessProblem() string {
	ctx, cancel := context.WithTimeout(m.T.Context(), 5*time.Second)
	defer cancel()
	up := m.Running()
	for _, n := range m.Nodes {
		if n.Proc == nil || n.Proc.Running() {
			continue
		}
		if status := n.Cmd.ProcessState.ExitCode(); status > 0 && status != RemovedExitStatus {
			m.T.Fatalf("%s exited with status %d", n.Name, status)
		}
	}
	for _, n := range up {
		if err := n.Client.Readyz(ctx); err != nil {
			return fmt.Sprintf("%s is not ready: %v", n.Name, err)
		}
		doc, err := n.Client.Nodes(ctx)
		if err != nil {
			return fmt.Sprintf("cannot list the nodes on %s: %v", n.Name, err)
		}
		alive, voters := 0, 0
		for _, member := range doc.Value.Nodes {
			if member.Self && len(member.Modules) < n.repoCount() { // modules still being imported are not listed
				return fmt.Sprintf("%s has imported %d of %d modules", n.Name, len(member.Modules), n.repoCount())
			}
			if member.State == "alive" {
				alive++
			}
			if member.Role == "leader" || member.Role == "voter" {
				voters++
			}
		}
		if alive != len(up) || voters < len(up) || doc.Value.Leader == nil || !doc.Value.Quorum {
			return fmt.Sprintf("%s sees %d live nodes and %d voters, want %d", n.Name, alive, voters, len(up))
		}
	}
	return m.servingProblem(ctx, up)
}

// servingProblem returns a message if some nodes do not serve the module yet, or "" if all do.
func (m *Mesh) servingProblem(ctx context.Context, up []*Node) string {
	workspaces, err := up[0].Client.Workspaces(ctx)
	if err != nil {
		return err.Error()
	}
	serving := 0
	for id := range workspaces.Value {
		sessions, err := up[0].Client.Sessions(ctx, id)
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
		if n.ServesModules {
			want++
		}
	}
	if serving != want {
		return fmt.Sprintf("%d of %d nodes are serving", serving, want)
	}
	return ""
}

func (m *Mesh) identify(n *Node) {
	m.T.Helper()
	doc, err := n.Client.Nodes(m.T.Context())
	if err != nil {
		m.T.Fatal(err)
	}
	for _, member := range doc.Value.Nodes {
		if member.Self {
			n.ID = member.ID
		}
	}
}

// FindWorkspace sets Workspace to the only workspace of the mesh, apart from staging.
func (m *Mesh) FindWorkspace() {
	m.T.Helper()
	doc, err := m.Running()[0].Client.Workspaces(m.T.Context())
	maps.DeleteFunc(doc.Value, func(_ string, w client.Workspace) bool { return w.Name == "staging" })
	if err != nil || len(doc.Value) != 1 {
		m.T.Fatalf("workspaces %v, %v", doc.Value, err)
	}
	m.Workspace = slices.Collect(maps.Keys(doc.Value))[0]
}

// Leader waits until a running node is known to be the leader, and returns it.
func (m *Mesh) Leader() (found *Node) {
	m.T.Helper()
	Await(m.T, WaitTimeout, func() string {
		for _, queried := range m.Running() {
			ctx, cancel := context.WithTimeout(m.T.Context(), 2*time.Second)
			doc, err := queried.Client.Nodes(ctx)
			cancel()
			if err != nil || doc.Value.Leader == nil || !doc.Value.Quorum {
				continue
			}
			for _, n := range m.Running() {
				if n.ID == *doc.Value.Leader {
					found = n
					return ""
				}
			}
		}
		return "no leader has been elected"
	})
	return found
}

// Others returns the running nodes except the given ones.
func (m *Mesh) Others(except ...*Node) []*Node {
	return slices.DeleteFunc(m.Running(), func(n *Node) bool { return slices.Contains(except, n) })
}

// UseHTTPS configures the clients to use HTTPS and send a token.
func (m *Mesh) UseHTTPS(token string) {
	m.T.Helper()
	parsed, err := trust.ParseToken(trust.APIPrefix, token)
	if err != nil {
		m.T.Fatal(err)
	}
	m.Token = token
	m.Transport.CloseIdleConnections()
	m.Transport.TLSClientConfig = trust.Pinned(parsed.Mesh)
	for _, n := range m.Nodes {
		n.configureClient()
	}
}

// Must fails the test if err is not nil.
func (m *Mesh) Must(err error) {
	m.T.Helper()
	if err != nil {
		m.T.Fatal(err)
	}
}
