package agent

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/hashicorp/go-hclog"
)

type soleNode struct{ blob.Peers }

func (soleNode) Live() []string      { return nil }
func (soleNode) VotersMajority() int { return 1 }

// A request that needs an archived run is answered after later ones.
func TestClaimOutlastsPendingRequests(t *testing.T) {
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer local.Close()
	var claim blob.Claim
	mesh := blob.NewMesh(blob.Config{Self: "n", Local: local, Peers: soleNode{}, Log: hclog.NewNullLogger()})
	if _, _, err := mesh.Put(claim.Context(t.Context()), strings.NewReader("value")); err != nil {
		t.Fatal(err)
	}
	a := &Agent{requests: map[uint64]*pendingRequest{1: {}, 2: {}}, lastRequestID: 2}
	a.endClaimLocked(&claim)
	a.requests[3], a.lastRequestID = &pendingRequest{}, 3
	for _, id := range []uint64{2, 1} {
		a.handleResponse(&wire.Response{ID: id})
		if keys, _ := local.Claimed(); len(keys) != int(id)-1 {
			t.Errorf("after response %d: %v", id, keys)
		}
	}
}
