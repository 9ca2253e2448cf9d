package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/memnet"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// listMachine is a Machine whose state is the list of its entries. An entry consists of its base
// index and a string.
type listMachine struct {
	mu   sync.Mutex
	list []string
}

func encodeEntry(base uint64, text string) []byte {
	return append(binary.BigEndian.AppendUint64(nil, base), text...)
}

func (m *listMachine) Apply(entry []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	text := string(entry[8:])
	if text == "unknown" {
		return errors.New("unknown entry kind")
	}
	if base := binary.BigEndian.Uint64(entry); base != uint64(len(m.list)) {
		return ErrRefused
	}
	m.list = append(m.list, text)
	return nil
}

func (m *listMachine) Index() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return uint64(len(m.list))
}

// DigestAt returns the digest of the first index entries.
func (m *listMachine) DigestAt(index uint64) (uint64, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > uint64(len(m.list)) {
		return 0, false
	}
	sum := fnv.New64()
	for _, text := range m.list[:index] {
		fmt.Fprintln(sum, text)
	}
	return sum.Sum64(), true
}

// corrupt modifies an applied entry.
func (m *listMachine) corrupt(i int, text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list[i] = text
}

func (m *listMachine) Freeze() io.WriterTo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return frozenList(slices.Clone(m.list))
}

type frozenList []string

func (f frozenList) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, strings.Join(f, "\n"))
	return int64(n), err
}

func (m *listMachine) Restore(r io.Reader) error {
	raw, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = nil
	if len(raw) > 0 { // an empty list has an empty snapshot
		m.list = strings.Split(string(raw), "\n")
	}
	return nil
}

func (m *listMachine) snapshot() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.list)
}

// testNode is one node of a cluster in virtual time. Its disk is in memory and survives restarts.
type testNode struct {
	c     *testCluster
	name  string
	dir   *Dir
	store logstore.Backend
	snaps raft.SnapshotStore

	mux     *transport.Mux
	host    *Host
	machine *listMachine
	addr    string
	fatal   []error
	up      bool
}

type testCluster struct {
	t      *testing.T
	net    *memnet.Net
	voters int
	tune   func(name string, c *Config)

	newStore func() logstore.Backend

	mu            sync.Mutex // guards the rest
	nodes         []*testNode
	removed       map[string]bool
	foreign       *testNode // belongs to another cluster, but is visible in gossip
	leaving       map[string]bool
	distinctNames bool               // no two IDs share a name
	hidden        map[[2]string]bool // the first node's gossip does not see the second
}

// newCluster creates a cluster of n voters named n0, n1, ... and stops all nodes at the end of the
// test.
func newCluster(t *testing.T, n int, options ...func(*testCluster)) *testCluster {
	t.Helper()
	faulttest.NoRetry(t)
	c := &testCluster{t: t, net: memnet.New(), voters: 5, newStore: func() logstore.Backend { return raft.NewInmemStore() }, removed: map[string]bool{}, leaving: map[string]bool{}, hidden: map[[2]string]bool{}}
	for _, option := range options {
		option(c)
	}
	t.Cleanup(c.stop)
	if n == 0 {
		return c
	}
	for i := range n {
		c.add(fmt.Sprint("n", i)).start()
	}
	if err := c.nodes[0].host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "all voters", time.Minute, func() bool { return c.voterCount() == n })
	return c
}

// voters sets the target number of voters. The default is 5.
func voters(n int) func(*testCluster) { return func(c *testCluster) { c.voters = n } }

// withConfig changes the configuration of all nodes.
func withConfig(change func(*Config)) func(*testCluster) {
	return func(c *testCluster) { c.tune = func(_ string, cfg *Config) { change(cfg) } }
}

// withStore sets the function that creates each node's store.
func withStore(store func() logstore.Backend) func(*testCluster) {
	return func(c *testCluster) { c.newStore = store }
}

// memDir returns an in-memory data directory whose lineage survives restarts.
func memDir(id string) *Dir {
	d := &Dir{path: "memory", boot: newID(), lineage: lineage{NodeID: id}}
	d.save = func(lineage) error { return nil }
	return d
}

func (c *testCluster) add(name string) *testNode {
	n := &testNode{c: c, name: name, dir: memDir(name), store: c.newStore(), snaps: raft.NewInmemSnapshotStore()}
	c.mu.Lock()
	c.nodes = append(c.nodes, n)
	c.mu.Unlock()
	return n
}

// members returns the members that the given node sees through gossip.
func (c *testCluster) members(observer string) []MemberInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []MemberInfo
	for _, n := range c.nodes {
		if n.up && !c.hidden[[2]string{observer, n.name}] {
			out = append(out, MemberInfo{ID: n.dir.Identity().NodeID, ClusterID: n.host.ClusterID(), HasState: n.host.HasState(), BootstrapExpect: n.host.cfg.BootstrapExpect})
		}
	}
	return out
}

func (c *testCluster) lookup(id string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n.up && n.dir.Identity().NodeID == id {
			return n.addr, true
		}
	}
	if c.foreign != nil && c.foreign.name == id {
		return c.foreign.addr, true
	}
	return "", false
}

var testSecret = transport.NewSecret()

// credentials returns a node's credentials for the mesh that all tests share.
func credentials(t testing.TB, node string) *transport.Credentials {
	t.Helper()
	c, err := transport.SingleSecret(testSecret).Credentials(node)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// newRPCClient returns an RPC client that acts as the named node, from a host of the same name.
func (c *testCluster) newRPCClient(name string) *transport.RPCClient {
	return transport.NewRPCClient(transport.Dialer{Network: c.net.Host(name), Credentials: credentials(c.t, name)}, c.lookup)
}

// transport returns a Raft transport that acts as the named node, from a separate host.
func (c *testCluster) transport(name string, cluster func() string, timeout time.Duration) *raft.NetworkTransport {
	c.t.Helper()
	network := c.net.Host("tester")
	ln, err := network.Listen("")
	if err != nil {
		c.t.Fatal(err)
	}
	stream := transport.NewMux(ln, credentials(c.t, name), hclog.NewNullLogger()).Raft(network, cluster, c.lookup, nil)
	stream.Activate()
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: stream, Timeout: timeout, Logger: hclog.NewNullLogger()})
}

func (n *testNode) start() {
	n.c.t.Helper()
	network := n.c.net.Host(n.name)
	ln, err := network.Listen("")
	if err != nil {
		n.c.t.Fatal(err)
	}
	previousBoot := n.dir.boot
	if n.dir.boot = newID(); n.dir.boot <= previousBoot { // two starts in one virtual millisecond
		n.dir.boot = laterID(previousBoot)
	}
	n.machine = &listMachine{}
	n.mux = transport.NewMux(ln, credentials(n.c.t, n.dir.Identity().NodeID), hclog.NewNullLogger())
	cfg := Config{
		Dir: n.dir, Machine: n.machine, Mux: n.mux, Network: network, Logger: hclog.NewNullLogger(),
		Lookup: n.c.lookup, Members: func() []MemberInfo { return n.c.members(n.name) },
		Removed:   func(id string) bool { n.c.mu.Lock(); defer n.c.mu.Unlock(); return n.c.removed[id] },
		Leaving:   func(id string) bool { n.c.mu.Lock(); defer n.c.mu.Unlock(); return n.c.leaving[id] },
		SameNode:  func(old, replacement string) bool { n.c.mu.Lock(); defer n.c.mu.Unlock(); return !n.c.distinctNames },
		ReplaceID: func(old, replacement string) { n.c.mu.Lock(); defer n.c.mu.Unlock(); n.c.removed[old] = true },
		Voters:    func() int { n.c.mu.Lock(); defer n.c.mu.Unlock(); return n.c.voters },
		Fatal:     func(err error) { n.c.mu.Lock(); defer n.c.mu.Unlock(); n.fatal = append(n.fatal, err) },
		Store:     n.store, Snapshots: n.snaps,
	}
	if n.c.tune != nil {
		n.c.tune(n.name, &cfg)
	}
	host, err := Open(cfg)
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.host = host
	if err := host.Start(); err != nil {
		n.c.t.Fatal(err)
	}
	n.mux.Start()
	n.c.mu.Lock()
	n.addr, n.up = ln.Addr().String(), true
	n.c.mu.Unlock()
}

// kill stops the node like kill -9: it sends no further network traffic.
func (n *testNode) kill() {
	n.c.mu.Lock()
	wasUp := n.up
	n.up = false
	n.c.mu.Unlock()
	if wasUp {
		n.c.net.Kill(n.name)
		n.host.Stop()
		n.mux.Stop()
	}
}

func (c *testCluster) stop() {
	// A configuration change in progress must finish first, because Raft may never respond to it
	// after shutdown. A host waits for the response with a timeout, but the synctest bubble waits
	// forever.
	time.Sleep(2 * time.Second)
	for _, n := range c.nodes {
		n.kill()
	}
}

func (n *testNode) fatals() []error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return slices.Clone(n.fatal)
}

// eventually polls in virtual time.
func eventually(t testing.TB, description string, timeout time.Duration, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(max(timeout/500, 5*time.Millisecond)) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: timed out after %v", description, timeout)
		}
	}
}

// leader waits for a leader that a majority confirms, and returns it.
func (c *testCluster) leader() *testNode {
	c.t.Helper()
	var found *testNode
	eventually(c.t, "a leader", time.Minute, func() bool {
		for _, n := range c.nodes {
			if !n.up {
				continue
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			_, err := n.host.ConfirmTerm(ctx)
			cancel()
			if err == nil {
				found = n
				return true
			}
		}
		return false
	})
	return found
}

// write commits text as the leader loop does: it calls Barrier, decides on the applied state, and
// retries until the outcome is certain.
func (c *testCluster) write(text string) {
	c.t.Helper()
	for range 1000 {
		n := c.leader()
		err := n.host.Barrier(c.t.Context())
		if err != nil {
			continue
		}
		if slices.Contains(n.machine.snapshot(), text) {
			return
		}
		if err := n.host.Propose(c.t.Context(), encodeEntry(n.machine.Index(), text)); err == nil {
			return
		}
	}
	c.t.Fatalf("%q was not committed", text)
}

func (c *testCluster) voterCount() int {
	k := 0
	for _, s := range c.leader().host.Servers() {
		if s.Voter {
			k++
		}
	}
	return k
}

// allApplied reports whether every node has applied the given number of entries.
func (c *testCluster) allApplied(entries int) bool {
	return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n.machine.Index() != uint64(entries) })
}

// awaitApplied waits until every node has applied len(want) entries, and compares them with want.
func (c *testCluster) awaitApplied(want ...string) {
	c.t.Helper()
	eventually(c.t, "all nodes have caught up", time.Minute, func() bool { return c.allApplied(len(want)) })
	for _, n := range c.nodes {
		if diff := cmp.Diff(want, n.machine.snapshot()); diff != "" {
			c.t.Fatalf("node %s: %s", n.name, diff)
		}
	}
}
