package machines

import (
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// DefaultJoinUses and DefaultJoinTTL are the default number of machines that may join with a token,
// and the token's default lifetime.
const (
	DefaultJoinUses = 10
	DefaultJoinTTL  = time.Hour
)

// CreateJoinToken creates a token with which machines can join the mesh.
func CreateJoinToken(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateJoinTokenRequest) (*apitype.JoinToken, error) {
	uses, seconds := base.ValueOr(req.Uses, DefaultJoinUses), base.ValueOr(req.TTL, int64(DefaultJoinTTL/time.Second))
	if seconds < 1 || seconds > 1<<32 {
		b.Invalid("ttl", "1 to 4294967296 seconds")
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	token, doc := trust.NewToken(trust.JoinPrefix, s.MeshFingerprints()[0]), s.Nodes.List(r.Context())
	expires := time.Now().Add(time.Duration(seconds) * time.Second)
	if _, err := s.DecideAsCaller(w, r, &auth.CreateJoinToken{Hash: token.Hash(), Uses: uses, For: seconds * 1000}); err != nil {
		return nil, err
	}
	out := apitype.JoinToken{Token: token.Text(), Uses: uses, ExpiresAt: expires.Unix()}
	if i := slices.IndexFunc(doc.Nodes, func(n apitype.Node) bool { return n.Self }); i >= 0 {
		out.Join = doc.Nodes[i].Address
	}
	return &out, nil
}
