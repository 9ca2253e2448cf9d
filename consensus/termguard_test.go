package consensus

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestImplausibleTermIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		n := c.nodes[0]
		trans := testerTransport(c, n)
		defer trans.Close()
		from := []byte(c.nodes[1].name)
		for _, term := range []uint64{1<<64 - 2, 1 << 40} {
			req := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: from, Addr: from}, Term: term, LeadershipTransfer: true}
			err := trans.RequestVote(raft.ServerID(n.name), raft.ServerAddress(n.name), req, &raft.RequestVoteResponse{})
			if err == nil || !strings.Contains(err.Error(), "far ahead") {
				t.Error(fmt.Sprint(term), err)
			}
		}
		c.write("one")
	})
}
