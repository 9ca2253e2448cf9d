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
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"
)

// The mesh secret is rotated in three steps: all nodes learn the next secret, then use it, then
// refuse the previous one. One node coordinates, and starts a step once all other nodes have
// applied the one before. Nodes that are one step apart can still communicate. If the coordinator
// dies partway, the mesh keeps working, and an operator restarts the rotation.
const (
	// rotationTimeout limits the duration of a rotation. Until it expires, a node that has learned
	// a new secret accepts none from another rotation.
	rotationTimeout = 30 * time.Second
	// stepDelay is the pause after each step, which lets in-flight requests finish.
	stepDelay = time.Second
	// maxSecretsBytes limits the encoded size of a mesh's secrets. It is enough for 900 rotations.
	maxSecretsBytes = 64 << 10
)

// secretsDoc asks a node to apply a rotation step. If Secrets is empty, the node only responds.
type secretsDoc struct {
	Secrets string `json:"secrets,omitempty"`
	// Uses is the SHA-256 of the secret that the node uses.
	Uses string `json:"uses,omitempty"`
}

// Replacer rotates the mesh secret, and takes part in rotations coordinated by other nodes.
type Replacer struct {
	*Ring
	Self     string
	Peers    *peers.Client
	Router   *peers.Router
	Store    *state.Store
	Others   func() []string // the ids of the other live nodes
	Loopback bool            // the node is reachable only from its own machine
	Log      hclog.Logger
}

const pathSecrets = "/v1/secrets" // POST a rotation step

// Routes returns the routes called by the node that coordinates a rotation.
func (rep *Replacer) Routes() peers.Routes {
	return peers.Routes{"POST " + pathSecrets: peers.Answer(rep.handleStep)}
}

// handleStep applies the step requested by the coordinating node.
func (rep *Replacer) handleStep(_ context.Context, req secretsDoc) (any, error) {
	if req.Secrets != "" {
		s, err := transport.ParseSecrets(req.Secrets)
		if err == nil {
			err = rep.ApplyStep(s)
		}
		if err != nil {
			return nil, err
		}
	}
	return secretsDoc{Uses: hashOf(rep.Current())}, nil
}

func hashOf(s transport.Secret) string {
	sum := sha256.Sum256(s[:])
	return hex.EncodeToString(sum[:])
}

// sendStep asks node id to apply the step s, and returns the hash of the secret that the node uses.
// If s is nil, it only fetches the hash.
func (rep *Replacer) sendStep(ctx context.Context, id string, s *transport.Secrets) (uses string, err error) {
	var ask secretsDoc
	if s != nil {
		ask.Secrets = s.Text()
	}
	err = rep.Peers.Ask(ctx, id, pathSecrets, ask, &ask)
	return ask.Uses, err
}

// Replace rotates the mesh secret. If the mesh had a first token, that token expires with the old
// secret, and Replace returns the new one.
func (rep *Replacer) Replace(ctx context.Context) (first string, err error) {
	if rep.Loopback && sharesUserSecret(rep.Current(), userSecretDirs()) {
		return "", &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the nodes of this mesh are on loopback and use the secret of their user, which others cannot reach"}
	}
	ctx, cancel := context.WithTimeout(ctx, rotationTimeout)
	defer cancel()
	steps, err := rep.steps(ctx)
	if err != nil {
		return "", err
	}
	for i, step := range steps {
		if i == len(steps)-1 {
			if first, err = rep.replaceFirstToken(ctx); err != nil {
				return "", err
			}
		}
		if err := rep.ApplyStep(step); err != nil { // so that this node can resume if only some of the others apply the step
			return "", incompleteRotationError(err)
		}
		if err := rep.forEachNode(ctx, func(ctx context.Context, id string) error {
			_, err := rep.sendStep(ctx, id, &step)
			return err
		}); err != nil {
			return "", err
		}
		clock.Pause(ctx, stepDelay)
	}
	rep.Log.Info("the mesh has a new secret")
	return first, ctx.Err()
}

// steps returns the rotation steps to apply. If an earlier rotation was interrupted between two
// steps, they are the remainder of that rotation.
func (rep *Replacer) steps(ctx context.Context) ([]transport.Secrets, error) {
	have := rep.Secrets()
	var between atomic.Bool
	if err := rep.forEachNode(ctx, func(ctx context.Context, id string) error {
		uses, err := rep.sendStep(ctx, id, nil)
		if uses != hashOf(have.Now) {
			between.Store(true)
		}
		return err
	}); err != nil {
		return nil, err
	}
	switch {
	case !between.Load():
		next := have.Done().With(transport.NewSecret())
		return []transport.Secrets{next, next.Using(), next.Using().Done()}, nil
	case have.Replaced():
		return []transport.Secrets{have, have.Done()}, nil
	}
	return []transport.Secrets{have.Using(), have.Using().Done()}, nil
}

// forEachNode calls ask concurrently for all other nodes of the mesh. It fails if any node is away,
// because that node would be locked out.
func (rep *Replacer) forEachNode(ctx context.Context, ask func(ctx context.Context, id string) error) error {
	view, alive := rep.Store.View(), rep.Others()
	var away []string
	for m := range view.Members() {
		if !m.Removed && m.ID != rep.Self && !slices.Contains(alive, m.ID) {
			away = append(away, m.Name)
		}
	}
	if len(away) > 0 {
		slices.Sort(away)
		return &apitype.Error{Code: scheduler.CodeUnavailable, Message: fmt.Sprintf("every node has to learn the new secret, and these are away: %s", strings.Join(away, ", ")),
			Hint: "start them, or remove them with 'coflux nodes remove'; then ask again"}
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, id := range alive {
		if m := view.Member(id); m == nil || !m.Removed {
			g.Go(func() error { return ask(ctx, id) })
		}
	}
	return incompleteRotationError(g.Wait())
}

func incompleteRotationError(err error) error {
	if err == nil {
		return nil
	}
	return &apitype.Error{Code: scheduler.CodeUnavailable, Message: "a node did not take the new secret: " + err.Error(), Hint: "the mesh works on; ask again to finish it"}
}

// replaceFirstToken revokes the first tokens of earlier secrets. If there were any, it creates and
// returns the first token of the current secret.
func (rep *Replacer) replaceFirstToken(ctx context.Context) (string, error) {
	do := func(r scheduler.Request) error {
		reply, err := rep.Router.Decide(ctx, r)
		if err == nil && reply.Err != nil {
			err = reply.Err
		}
		return err
	}
	had := false
	for _, old := range rep.Secrets().Past {
		token, err := FirstToken(old)
		if err != nil {
			return "", err
		}
		if row := rep.Store.View().TokenByHash(token.Hash()); row != nil {
			had = true
			if err := do(&scheduler.RevokeToken{Token: row.ID}); err != nil {
				return "", err
			}
		}
	}
	token, err := FirstToken(rep.Current())
	if err != nil || !had {
		return "", err
	}
	return token.Text(), do(CreateFirst(token))
}
