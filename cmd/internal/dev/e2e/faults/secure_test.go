//go:build e2e

package faults

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/consensus/transport"
)

// TestSecureMesh forms a mesh of three machines with separate addresses, using only what the first
// machine prints. One machine is removed and cannot rejoin.
func TestSecureMesh(t *testing.T) {
	vnet := e2e.NewVirtualNetwork(t, 3)
	m := e2e.NewMesh(t)
	first := m.AddAt(vnet.IP(0), vnet.Namespace(0), "--repo", "flows", "--bind", "::", "--new-mesh")
	m.Env = []string{"COFLUX_JOIN_TOKEN=" + first.AwaitLog(`COFLUX_JOIN_TOKEN=(\S+) coflux-node --join `+regexp.QuoteMeta(vnet.IP(0)))}
	m.UseHTTPS(first.AwaitLog(`admin token: (\S+)`))
	for i := 1; i < 3; i++ {
		m.AddAt(vnet.IP(i), vnet.Namespace(i), "--repo", "flows")
	}
	m.Ready()
	for _, n := range m.Nodes {
		if got := m.Value(n, m.Submit(n, "parent", n.Name, "")); !strings.Contains(got, n.Name) {
			t.Errorf("%s returned %s", n.Name, got)
		}
	}
	initialToken := m.Token
	o := e2e.RunBinary(t, m.Dir, []string{"COFLUX_HOST=https://" + first.Host(), "COFLUX_TOKEN=" + initialToken}, e2e.WaitTimeout, "coflux", "rotate-secret")
	if o.Status != 0 {
		t.Fatal(o)
	}
	m.UseHTTPS(strings.TrimSpace(o.Stdout))
	for _, n := range m.Nodes {
		m.Value(n, m.Submit(n, "parent", "again-"+n.Name, ""))
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
	checkNoKeysLeaked(m, first, initialToken)
	if o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", "--insecure", "--bind", vnet.Subnet+"254", "--data-dir", filepath.Join(m.Dir, "open"),
		"--secret-file", filepath.Join(first.Dir, "mesh-secret"), "--join", net.JoinHostPort(first.IP, strconv.Itoa(first.Gossip)),
		"--http-port", "0", "--gossip-port", "0", "--peer-port", "0"); o.Status != 1 || !strings.Contains(o.Stderr, "this mesh requires tokens") {
		t.Errorf("a node with --insecure was not refused by the secure mesh: %s", o)
	}
}

// checkNoKeysLeaked stops the mesh, and searches for its secret and tokens where they do not
// belong. The first node has printed the tokens once.
func checkNoKeysLeaked(m *e2e.Mesh, first *e2e.Node, initialToken string) {
	m.T.Helper()
	data, err := os.ReadFile(filepath.Join(first.Dir, "mesh-secret"))
	if err != nil {
		m.T.Fatal(err)
	}
	secrets, err := transport.ParseSecrets(string(data))
	if err != nil {
		m.T.Fatal(err)
	}
	secret := secrets.Primary
	keys := map[string]string{"the secret": secret.Text(), "the secret in binary": string(secret[:]), "the old secret": secrets.Previous[0].Text(),
		"the admin token": m.Token, "the initial admin token": initialToken, "the join token": strings.TrimPrefix(m.Env[0], "COFLUX_JOIN_TOKEN=")}
	occurrences := map[string]int{}
	search := func(source, text string) {
		for keyName, key := range keys {
			if !strings.Contains(text, key) {
				continue
			}
			if occurrences[keyName]++; filepath.Base(source) != "mesh-secret" && source != first.Log {
				m.T.Errorf("%s is in %s", keyName, source)
			}
		}
	}
	cmdlineFiles, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil || len(cmdlineFiles) == 0 {
		m.T.Fatal("no processes found", err)
	}
	for _, cmdlineFile := range cmdlineFiles {
		cmdline, _ := os.ReadFile(cmdlineFile) // the process may have exited
		search(cmdlineFile, string(cmdline))
	}
	for _, n := range m.Nodes {
		n.GracefulStop()
	}
	for source, text := range m.Files() {
		search(source, text)
	}
	for _, n := range m.Nodes {
		n.Start()
	}
	if occurrences["the secret"] != len(m.Nodes) || occurrences["the initial admin token"] != 1 {
		m.T.Errorf("the search found too few keys: %v", occurrences)
	}
}

// TestInsecureMeshBecomesSecure stops all nodes of an insecure mesh while a durable workflow is
// waiting, and restarts them with the files created by 'coflux-node init'.
func TestInsecureMeshBecomesSecure(t *testing.T) {
	vnet := e2e.NewVirtualNetwork(t, 3)
	m := e2e.NewMesh(t)
	first := m.AddAt(vnet.IP(0), vnet.Namespace(0), "--repo", "flows", "--insecure", "--bind", vnet.IP(0), "--new-mesh")
	m.Env = []string{"COFLUX_JOIN_TOKEN=" + first.AwaitLog(`COFLUX_JOIN_TOKEN=(\S+) coflux-node`)}
	for i := 1; i < 3; i++ {
		m.AddAt(vnet.IP(i), vnet.Namespace(i), "--repo", "flows", "--insecure")
	}
	m.Ready()
	for _, n := range m.Nodes {
		n.AwaitLog(`\[WARN\].*(any machine that can reach the HTTP port can run any command)`)
	}
	finishedRun := m.Submit(first, "single", "before", "")
	m.Value(first, finishedRun)
	waitingRun := m.Submit(first, "gated_steps", "wait.t", 2)
	m.AwaitStart("wait.t.0")
	for _, n := range m.Nodes {
		n.GracefulStop()
	}
	keys := filepath.Join(m.Dir, "keys")
	if o := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", "init", "--data-dir", first.Dir, "--out", keys); o.Status != 0 {
		t.Fatal(o)
	}
	token, err := os.ReadFile(filepath.Join(keys, "admin-token"))
	if err != nil {
		t.Fatal(err)
	}
	m.UseHTTPS(strings.TrimSpace(string(token)))
	for _, n := range m.Nodes {
		n.Args = append(slices.DeleteFunc(n.Args, func(a string) bool { return a == "--insecure" }), "--secret-file", filepath.Join(keys, "mesh-secret"))
		n.Env = nil
		n.Start()
	}
	m.Ready()
	m.Value(first, finishedRun)
	m.OpenGate("wait.t-0")
	m.OpenGate("wait.t-1")
	if got := m.Value(m.Nodes[1], waitingRun); got != "1" {
		t.Errorf("the waiting workflow returned %s", got)
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}
