package consensus

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/hashicorp/raft"
)

// A removed node loses its connections, and the only request it may still send is the one that
// checks whether it was removed.
func TestRemovedNodeDetectsRemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		conn, err := transport.Dialer{Network: c.net.Host("x"), Credentials: credentials(t, "x")}.DialHTTP(t.Context(), n.name, n.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		rpcClient := c.newRPCClient("x")
		defer rpcClient.Stop()
		if _, err := callPeer(t.Context(), rpcClient, n.name, rpcRequest{Kind: rpcStatus}); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.removed["x"] = true
		c.mu.Unlock()
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("the connection of a removed node is still open")
		}
		if _, err := callPeer(t.Context(), rpcClient, n.name, rpcRequest{Kind: rpcStatus}); err == nil || !strings.Contains(err.Error(), "was removed") {
			t.Errorf("status request from a removed node was not refused: %v", err)
		}
		if resp, err := callPeer(t.Context(), rpcClient, n.name, rpcRequest{Kind: rpcIsRemoved}); err != nil || !resp.OK {
			t.Errorf("removed node could not confirm its removal: %+v, %v", resp, err)
		}
	})
}

// A single message can neither stop the only node nor corrupt its term, even if the sender has the
// secret.
func TestForgedMessagesToSingleNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.write("one")
		n := c.nodes[0]
		rpcClient := c.newRPCClient("x")
		defer rpcClient.Stop()
		if _, err := callPeer(t.Context(), rpcClient, n.name, rpcRequest{Kind: rpcRemoved, Cluster: n.host.ClusterID()}); err != nil {
			t.Fatal(err)
		}
		trans := c.transport("x", n.host.ClusterID, time.Second)
		defer trans.Close()
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("x"), Addr: []byte("x")}
		forged := &raft.AppendEntriesRequest{RPCHeader: header, Term: 99, LeaderCommitIndex: 99}
		if err := trans.AppendEntries(raft.ServerID(n.name), raft.ServerAddress(n.name), forged, &raft.AppendEntriesResponse{}); err == nil {
			t.Error("entries from an unknown node were accepted")
		}
		time.Sleep(5 * time.Second)
		if f := n.fatals(); len(f) > 0 {
			t.Fatalf("the node stopped: %v", f)
		}
		c.write("two")
	})
}
