package e2e

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
)

// awaitLog waits until the node's log matches pattern, and returns the captured group.
func (n *node) awaitLog(pattern string) (found string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		data, _ := os.ReadFile(n.log)
		match := regexp.MustCompile(pattern).FindStringSubmatch(string(data))
		if match == nil {
			return n.name + " has not logged " + pattern
		}
		found = match[1]
		return ""
	})
	return found
}

// useHTTPS configures the clients to use HTTPS and send a token.
func (m *mesh) useHTTPS(token string) {
	m.t.Helper()
	parsed, err := trust.ParseToken(trust.APIPrefix, token)
	if err != nil {
		m.t.Fatal(err)
	}
	m.token = token
	m.transport.CloseIdleConnections()
	m.transport.TLSClientConfig = trust.Pinned(parsed.Mesh)
	for _, n := range m.nodes {
		n.configureClient()
	}
}

// TestSecureMesh forms a mesh of three machines with separate addresses, using only what the first
// machine prints. One machine is removed and cannot rejoin.
func TestSecureMesh(t *testing.T) {
	slow(t)
	vnet := newVirtualNetwork(t, 3)
	m := newMesh(t)
	first := m.addAt(vnet.ip(0), vnet.ns(0), "--repo", "flows", "--bind", "::", "--new-mesh")
	m.env = []string{"COFLUX_JOIN_TOKEN=" + first.awaitLog(`COFLUX_JOIN_TOKEN=(\S+) coflux-node --join `+regexp.QuoteMeta(vnet.ip(0)))}
	m.useHTTPS(first.awaitLog(`admin token: (\S+)`))
	for i := 1; i < 3; i++ {
		m.addAt(vnet.ip(i), vnet.ns(i), "--repo", "flows")
	}
	m.ready()
	for _, n := range m.nodes {
		if got := m.value(n, m.submit(n, "parent", n.name, "")); !strings.Contains(got, n.name) {
			t.Errorf("%s returned %s", n.name, got)
		}
	}
	initialToken := m.token
	o := runBinary(t, m.dir, []string{"COFLUX_HOST=https://" + first.host(), "COFLUX_TOKEN=" + initialToken}, waitTimeout, "coflux", "rotate-secret")
	if o.status != 0 {
		t.Fatal(o)
	}
	m.useHTTPS(strings.TrimSpace(o.stdout))
	for _, n := range m.nodes {
		m.value(n, m.submit(n, "parent", "again-"+n.name, ""))
	}
	m.settle(waitTimeout)
	m.verify(false)
	m.checkNoKeysLeaked(first, initialToken)
	if o := runBinary(t, m.dir, nil, waitTimeout, "coflux-node", "--insecure", "--bind", vnet.subnet+"254", "--data-dir", filepath.Join(m.dir, "open"),
		"--secret-file", filepath.Join(first.dir, "mesh-secret"), "--join", net.JoinHostPort(first.ip, strconv.Itoa(first.gossip)),
		"--http-port", "0", "--gossip-port", "0", "--peer-port", "0"); o.status != 1 || !strings.Contains(o.stderr, "this mesh requires tokens") {
		t.Errorf("a node with --insecure was not refused by the secure mesh: %s", o)
	}
}

// checkNoKeysLeaked stops the mesh, and searches for its secret and tokens where they do not
// belong. The first node has printed the tokens once.
func (m *mesh) checkNoKeysLeaked(first *node, initialToken string) {
	m.t.Helper()
	data, err := os.ReadFile(filepath.Join(first.dir, "mesh-secret"))
	if err != nil {
		m.t.Fatal(err)
	}
	secrets, err := transport.ParseSecrets(string(data))
	if err != nil {
		m.t.Fatal(err)
	}
	secret := secrets.Primary
	keys := map[string]string{"the secret": secret.Text(), "the secret in binary": string(secret[:]), "the old secret": secrets.Previous[0].Text(),
		"the admin token": m.token, "the initial admin token": initialToken, "the join token": strings.TrimPrefix(m.env[0], "COFLUX_JOIN_TOKEN=")}
	occurrences := map[string]int{}
	search := func(source, text string) {
		for keyName, key := range keys {
			if !strings.Contains(text, key) {
				continue
			}
			if occurrences[keyName]++; filepath.Base(source) != "mesh-secret" && source != first.log {
				m.t.Errorf("%s is in %s", keyName, source)
			}
		}
	}
	cmdlineFiles, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil || len(cmdlineFiles) == 0 {
		m.t.Fatal("no processes found", err)
	}
	for _, cmdlineFile := range cmdlineFiles {
		cmdline, _ := os.ReadFile(cmdlineFile) // the process may have exited
		search(cmdlineFile, string(cmdline))
	}
	for _, n := range m.nodes {
		n.gracefulStop()
	}
	for source, text := range m.files() {
		search(source, text)
	}
	for _, n := range m.nodes {
		n.start()
	}
	if occurrences["the secret"] != len(m.nodes) || occurrences["the initial admin token"] != 1 {
		m.t.Errorf("the search found too few keys: %v", occurrences)
	}
}

// TestInsecureMeshBecomesSecure stops all nodes of an insecure mesh while a durable workflow is
// waiting, and restarts them with the files created by 'coflux-node init'.
func TestInsecureMeshBecomesSecure(t *testing.T) {
	slow(t)
	vnet := newVirtualNetwork(t, 3)
	m := newMesh(t)
	first := m.addAt(vnet.ip(0), vnet.ns(0), "--repo", "flows", "--insecure", "--bind", vnet.ip(0), "--new-mesh")
	m.env = []string{"COFLUX_JOIN_TOKEN=" + first.awaitLog(`COFLUX_JOIN_TOKEN=(\S+) coflux-node`)}
	for i := 1; i < 3; i++ {
		m.addAt(vnet.ip(i), vnet.ns(i), "--repo", "flows", "--insecure")
	}
	m.ready()
	for _, n := range m.nodes {
		n.awaitLog(`\[WARN\].*(any machine that can reach the HTTP port can run any command)`)
	}
	finishedRun := m.submit(first, "single", "before", "")
	m.value(first, finishedRun)
	waitingRun := m.submit(first, "gated_steps", "wait.t", 2)
	m.awaitStart("wait.t.0")
	for _, n := range m.nodes {
		n.gracefulStop()
	}
	keys := filepath.Join(m.dir, "keys")
	if o := runBinary(t, m.dir, nil, waitTimeout, "coflux-node", "init", "--data-dir", first.dir, "--out", keys); o.status != 0 {
		t.Fatal(o)
	}
	token, err := os.ReadFile(filepath.Join(keys, "admin-token"))
	if err != nil {
		t.Fatal(err)
	}
	m.useHTTPS(strings.TrimSpace(string(token)))
	for _, n := range m.nodes {
		n.args = append(slices.DeleteFunc(n.args, func(a string) bool { return a == "--insecure" }), "--secret-file", filepath.Join(keys, "mesh-secret"))
		n.env = nil
		n.start()
	}
	m.ready()
	m.value(first, finishedRun)
	m.openGate("wait.t-0")
	m.openGate("wait.t-1")
	if got := m.value(m.nodes[1], waitingRun); got != "1" {
		t.Errorf("the waiting workflow returned %s", got)
	}
	m.settle(waitTimeout)
	m.verify(false)
}
