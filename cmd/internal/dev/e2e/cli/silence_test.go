//go:build e2e

package cli

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// link forwards connections to a node. Once it is dropped, it discards all data and closes nothing.
type link struct {
	address   string
	isDropped atomic.Bool
}

type linkWriter struct {
	link *link
	to   net.Conn
}

func (w linkWriter) Write(data []byte) (int, error) {
	if w.link.isDropped.Load() {
		return len(data), nil
	}
	return w.to.Write(data)
}

func newLink(t *testing.T, node *e2e.Node) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	node.Mesh.Must(err)
	t.Cleanup(func() { _ = listener.Close() })
	l := &link{address: listener.Addr().String()}
	forward := func(near net.Conn) {
		defer func() { _ = near.Close() }()
		far, err := net.Dial("tcp", node.Host())
		if err != nil {
			return
		}
		defer func() { _ = far.Close() }()
		go func() { _, _ = io.Copy(linkWriter{l, near}, far) }()
		_, _ = io.Copy(linkWriter{l, far}, near)
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			go forward(near)
		}
	}()
	return l
}

func TestCommandsLeaveSilentNode(t *testing.T) {
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	victim := m.Others(leader)[0]
	run := func(env []string, args ...string) e2e.Output {
		o := e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", args...)
		t.Logf("%v: %s", args, o)
		if o.Status != 0 {
			t.Errorf("%v failed", args)
		}
		return o
	}

	// The link drops while a command waits for its result.
	l := newLink(t, victim)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		run([]string{"COFLUX_HOST=" + l.address + "," + leader.Host()}, "submit", "flows/single", `"dropped"`, `"gate"`)
	})
	m.AwaitStart("dropped")
	l.isDropped.Store(true)
	m.OpenGate("gate")
	waiting.Wait()

	// A frozen node holds the first requests of a submission and a pause until it thaws.
	victim.Signal(t, syscall.SIGSTOP)
	nodes := []string{"http://" + victim.Host(), "http://" + leader.Host()}
	newClient := func() *client.Client { return &client.Client{Base: nodes[0], Mesh: client.NewMesh(nodes...)} }
	_, err := newClient().Submit(t.Context(), client.SubmitRequest{WorkspaceID: m.Workspace, Module: "flows", Target: "single", Arguments: e2e.Arguments("copied", "")})
	m.Must(err)
	m.Must(newClient().PauseWorkspace(t.Context(), m.Workspace))
	m.Must(leader.Client.ResumeWorkspace(t.Context(), m.Workspace))

	// The saved login remembers which node has responded.
	type login struct {
		Nodes []string `json:"nodes"`
	}
	type logins struct {
		Current  string           `json:"current"`
		Contexts map[string]login `json:"contexts"`
	}
	file := filepath.Join(m.Dir, "config", "coflux", "contexts.json")
	text, err := json.Marshal(logins{"mesh", map[string]login{"mesh": {nodes}}})
	m.Must(err)
	m.Must(os.MkdirAll(filepath.Dir(file), 0o700))
	m.Must(os.WriteFile(file, text, 0o600))
	o := run([]string{"XDG_CONFIG_HOME=" + filepath.Join(m.Dir, "config")}, "submit", "--no-wait", "flows/single", `"frozen"`, `""`)
	if strings.Contains(o.Stderr, "did not respond within") {
		t.Error("the command waited for its timeout")
	}
	text, err = os.ReadFile(file)
	m.Must(err)
	if saved := e2e.Decode[logins](t, string(text)).Contexts["mesh"].Nodes; saved[0] != nodes[1] {
		t.Errorf("the next command starts with %s", saved[0])
	}

	victim.Signal(t, syscall.SIGCONT)
	m.Ready()
	m.Value(victim, m.Submit(victim, "single", "thawed", "")) // this needs a workspace that is not paused
	if runs := m.Runs(victim); len(runs) != 4 {
		t.Errorf("got %d runs, want 4: %v", len(runs), runs)
	}
}
