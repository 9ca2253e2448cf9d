package keys

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"
)

// The mesh secret is rotated in three steps: all nodes install the next secret, then use it, then
// refuse the previous one. One node coordinates, and starts a step once all other nodes have
// applied the previous step. Nodes that are one step apart can still communicate. If the
// coordinator dies partway, the mesh keeps working, and an operator restarts the rotation.
const (
	// rotationTimeout limits the duration of a rotation. Until it expires, a node that has
	// installed a new secret refuses secrets from any other rotation.
	rotationTimeout = 30 * time.Second
	// stepDelay is the pause after each step, which lets in-flight requests finish.
	stepDelay = time.Second
	// maxSecretsBytes limits the encoded size of a mesh's secrets. It is enough for 14,000 rotations.
	maxSecretsBytes = 1 << 20
)

// secretsDoc is a request to apply a rotation step, and the response to it. If Secrets is empty,
// the node applies nothing and only reports SecretHash.
type secretsDoc struct {
	Secrets string `json:"secrets,omitempty"`
	// SecretHash is the SHA-256 of the secret that the node uses.
	SecretHash string `json:"uses,omitempty"`
}

// Rotator rotates the mesh secret, and takes part in rotations coordinated by other nodes.
type Rotator struct {
	*Ring
	Self      string
	Peers     *peers.Client
	Router    *peers.Router
	Store     *state.Store
	LivePeers func() []string // the IDs of the other live nodes
	Loopback  bool            // the node is reachable only from its own machine
	Log       hclog.Logger
}

const pathSecrets = "/v1/secrets" // POST a rotation step

// Routes returns the routes called by the node that coordinates a rotation.
func (rot *Rotator) Routes() peers.Routes {
	return peers.Routes{"POST " + pathSecrets: peers.PostJSONHandler(rot.handleStep)}
}

// handleStep applies the step requested by the coordinating node.
func (rot *Rotator) handleStep(_ context.Context, req secretsDoc) (any, error) {
	if req.Secrets != "" {
		s, err := transport.ParseSecrets(req.Secrets)
		if err == nil {
			err = rot.ApplyStep(s)
		}
		if err != nil {
			return nil, err
		}
	}
	return secretsDoc{SecretHash: hashSecret(rot.Current())}, nil
}

func hashSecret(s transport.Secret) string {
	sum := sha256.Sum256(s[:])
	return hex.EncodeToString(sum[:])
}

// sendStep sends the rotation step s to node id, and returns the hash of the secret that the node
// uses. If s is nil, it only fetches the hash.
func (rot *Rotator) sendStep(ctx context.Context, id string, s *transport.Secrets) (secretHash string, err error) {
	var doc secretsDoc
	if s != nil {
		doc.Secrets = s.Text()
	}
	err = rot.Peers.PostJSON(ctx, id, pathSecrets, doc, &doc)
	return doc.SecretHash, err
}

// Rotate rotates the mesh secret. If the mesh had a first token, that token expires with the old
// secret, and Rotate returns the new one.
func (rot *Rotator) Rotate(ctx context.Context) (firstToken string, err error) {
	if rot.Loopback && sharesUserSecret(rot.Current(), userSecretDirs()) {
		return "", &apitype.Error{Code: core.CodeBadRequest, Message: "the nodes of this mesh are on loopback and use their user's secret, which other users cannot access"}
	}
	ctx, cancel := context.WithTimeout(ctx, rotationTimeout)
	defer cancel()
	steps, err := rot.steps(ctx)
	if err != nil {
		return "", err
	}
	defer func() {
		if err != nil { // some nodes may have the new secret
			err = &apitype.UnknownOutcomeError{Err: err}
		}
	}()
	for i, step := range steps {
		if i == len(steps)-1 {
			if firstToken, err = rot.replaceFirstToken(ctx); err != nil {
				return "", err
			}
		}
		if err := rot.ApplyStep(step); err != nil { // so that this node can resume if only some of the others apply the step
			return "", incompleteRotationError(err)
		}
		if err := rot.forEachNode(ctx, func(ctx context.Context, id string) error {
			_, err := rot.sendStep(ctx, id, &step)
			return err
		}); err != nil {
			return "", err
		}
		clock.Sleep(ctx, stepDelay)
	}
	rot.Log.Info("rotated the mesh secret")
	return firstToken, ctx.Err()
}

// steps returns the rotation steps to apply. If an earlier rotation was interrupted between two
// steps, it returns the remaining steps of that rotation.
func (rot *Rotator) steps(ctx context.Context) ([]transport.Secrets, error) {
	current := rot.Secrets()
	var interrupted atomic.Bool
	if err := rot.forEachNode(ctx, func(ctx context.Context, id string) error {
		secretHash, err := rot.sendStep(ctx, id, nil)
		if secretHash != hashSecret(current.Primary) {
			interrupted.Store(true)
		}
		return err
	}); err != nil {
		return nil, err
	}
	switch {
	case !interrupted.Load():
		next := current.FinishRotation().BeginRotation(transport.NewSecret())
		return []transport.Secrets{next, next.Promote(), next.Promote().FinishRotation()}, nil
	case current.Promoted():
		return []transport.Secrets{current, current.FinishRotation()}, nil
	}
	return []transport.Secrets{current.Promote(), current.Promote().FinishRotation()}, nil
}

// forEachNode runs call concurrently for all other nodes of the mesh. It fails if any node is
// offline, because that node would be locked out.
func (rot *Rotator) forEachNode(ctx context.Context, call func(ctx context.Context, id string) error) error {
	view, alive := rot.Store.View(), rot.LivePeers()
	var offline []string
	for m := range view.Members() {
		if !m.Removed && m.ID != rot.Self && !slices.Contains(alive, m.ID) {
			offline = append(offline, m.Name)
		}
	}
	if len(offline) > 0 {
		slices.Sort(offline)
		return &apitype.Error{Code: core.CodeUnavailable, Message: fmt.Sprintf("every node must receive the new secret, but these nodes are offline: %s", strings.Join(offline, ", ")),
			Hint: "start them, or remove them with 'coflux nodes remove'; then try again"}
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range alive {
		if m := view.Member(id); m == nil || !m.Removed {
			g.Go(func() error { return call(ctx, id) })
		}
	}
	return incompleteRotationError(g.Wait())
}

func incompleteRotationError(err error) error {
	if err == nil {
		return nil
	}
	return &apitype.Error{Code: core.CodeUnavailable, Message: "a node did not accept the new secret: " + err.Error(), Hint: "the mesh keeps working; run the rotation again to finish it"}
}

// replaceFirstToken revokes the first tokens of earlier secrets. If there were any, it creates and
// returns the first token of the current secret.
func (rot *Rotator) replaceFirstToken(ctx context.Context) (string, error) {
	submit := func(r core.Request) error {
		reply, err := rot.Router.Decide(ctx, r)
		if err == nil && reply.Err != nil {
			err = reply.Err
		}
		return err
	}
	revoked := false
	for _, old := range rot.Secrets().Previous {
		token, err := FirstToken(old)
		if err != nil {
			return "", err
		}
		if row := rot.Store.View().TokenByHash(token.Hash()); row != nil {
			revoked = true
			if err := submit(&auth.RevokeToken{Token: row.ID}); err != nil {
				return "", err
			}
		}
	}
	token, err := FirstToken(rot.Current())
	if err != nil || !revoked {
		return "", err
	}
	return token.Text(), submit(FirstTokenRequest(token))
}
