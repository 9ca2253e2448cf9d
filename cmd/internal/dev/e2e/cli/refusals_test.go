//go:build e2e

package cli

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestRefusals starts misconfigured nodes. Each reports the reason in a single message, exits with
// the right status, and never hangs.
func TestRefusals(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows")
	m.Ready()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	otherSecret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(otherSecret, []byte(strings.Repeat("5e", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	anyPorts := []string{"--gossip-port", "0", "--peer-port", "0", "--http-port", "0"}
	withNewDataDir := func(extraArgs ...string) []string {
		return append(append([]string{"--data-dir", filepath.Join(t.TempDir(), "data")}, anyPorts...), extraArgs...)
	}
	for _, tt := range []struct {
		name   string
		status int
		stderr string // pattern for the last line
		args   []string
	}{
		{"data directory in use", 1, `in use`, append([]string{"--data-dir", n.Dir}, anyPorts...)},
		{"HTTP port in use", 1, `cannot open the HTTP port: .*` + port + `.*; choose another port with --http-port`, withNewDataDir("--http-port", port)},
		{"peer port in use", 1, `cannot open the peer port: .*` + port + `.*; choose another port with --peer-port`, withNewDataDir("--peer-port", port)},
		{"gossip port in use", 1, `gossip.*` + port + `.*--gossip-port`, withNewDataDir("--gossip-port", port)},
		{"non-local address", 1, `cannot open the peer port: .*; use --bind with an address of this machine`, withNewDataDir("--bind", "::2", "--insecure", "--new-mesh")},
		{"unknown flag", 64, `unknown flag: --walk; see --help for usage`, []string{"--walk"}},
		{"port out of range", 64, `--http-port 70000 is not a valid port`, withNewDataDir("--http-port", "70000")},
		{"positional argument", 64, `unexpected argument "flows"`, withNewDataDir("flows")},
		{"invalid module name", 64, `not a valid Python module`, withNewDataDir("--repo", "a/b.py")},
		{"joining other machines without a token", 1, `this node needs a join token: run 'coflux join-token' .*COFLUX_JOIN_TOKEN`, withNewDataDir("--join", "192.0.2.1:7946", "--bind", "0.0.0.0", "--advertise", "192.0.2.2")},
		{"non-loopback address without a mesh", 1, `this node does not belong to a mesh: create one with --new-mesh`, withNewDataDir("--bind", "0.0.0.0", "--advertise", "192.0.2.2")},
		{"joining with a different secret", 1, `cannot join the mesh at 127.0.0.1:\d+: its secret does not match this node's; .*COFLUX_JOIN_TOKEN`,
			withNewDataDir("--join", "127.0.0.1:"+strconv.Itoa(n.Gossip), "--secret-file", otherSecret)},
		{"data directory cannot be created", 1, `/proc/nothing`, append([]string{"--data-dir", "/proc/nothing"}, anyPorts...)},
		{"missing interpreter", 1, `no-such-python`, withNewDataDir("--path", m.Code, "--repo", "flows", "--python", "no-such-python")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", tt.args...)
			stderr := strings.TrimSpace(o.Stderr)
			if o.Status != tt.status || !regexp.MustCompile(tt.stderr).MatchString(stderr) {
				t.Errorf("want status %d and %s\n%s", tt.status, tt.stderr, o)
			}
			if strings.Contains(stderr, "goroutine ") || strings.Contains(stderr, "panic") {
				t.Errorf("unexpected stack trace: %s", o)
			}
		})
	}
}

// TestCopiedDataDirectory starts a second node on a copy of a running node's directory. It must not
// take part in the mesh.
func TestCopiedDataDirectory(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	victim := m.Others(m.Leader())[0]
	run := m.Submit(victim, "single", "before", "")
	m.Value(victim, run)
	victim.GracefulStop()
	copyDir := filepath.Join(m.Dir, "copy")
	if out, err := exec.Command("cp", "-a", victim.Dir, copyDir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	victim.Start()
	m.Ready()
	o := e2e.RunBinary(t, m.Dir, nil, 60*time.Second, "coflux-node", "--name", "copy", "--data-dir", copyDir, "--gossip-port", "0", "--peer-port", "0",
		"--http-port", "0", "--join", "127.0.0.1:"+strconv.Itoa(m.Nodes[0].Gossip))
	lines := strings.Split(strings.TrimSpace(o.Stderr), "\n")
	t.Logf("the copy exited after %s with: %s", o.Elapsed.Round(time.Millisecond), lines[len(lines)-1])
	if o.Status == 0 || strings.Contains(o.Stderr, "goroutine ") {
		t.Errorf("the copy did not fail cleanly: %s", o)
	}
	m.Ready()
	for _, n := range m.Nodes {
		m.Value(n, m.Submit(n, "single", "after-"+n.Name, ""))
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// TestJoinDeadAddress joins an address at which no node exists. The joining node logs this and
// waits, responds to requests in the meantime, and stops on SIGTERM.
func TestJoinDeadAddress(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	unusedPort := e2e.FreePorts(t)
	n := m.Add("--join", "127.0.0.1:"+strconv.Itoa(unusedPort))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		log, _ := os.ReadFile(n.Log)
		if !n.Running() {
			return "the node exited"
		}
		if !strings.Contains(string(log), "127.0.0.1:"+strconv.Itoa(unusedPort)) || !strings.Contains(string(log), "join") {
			return "the log does not mention the address: " + string(log)
		}
		return ""
	})
	if o := n.CLI("nodes"); o.Status != 0 || !strings.Contains(o.Stderr, "no quorum") {
		t.Errorf("nodes: %s", o)
	}
	n.Signal(t, syscall.SIGTERM)
	if status := n.Wait(t, 15*time.Second); status != 0 {
		t.Errorf("status %d after SIGTERM", status)
	}
}
