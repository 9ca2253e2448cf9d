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

// The secret of the mesh is replaced in three steps: all nodes learn the next secret, then use it, then refuse the last one. One node leads them, and
// begins a step when all others have taken the one before. Nodes in neighbouring steps understand each other. If the node dies in between, the mesh
// works on, and a person starts the replacement again.
const (
	// replaceTime bounds a replacement. Until then, a node that has learned a secret accepts no other one from another replacement.
	replaceTime = 30 * time.Second
	// stepTime is the pause after a step, in which requests under way can end.
	stepTime = time.Second
	// maxSecrets bounds the text of the secrets of a mesh, in bytes. It is enough for 900 replacements.
	maxSecrets = 64 << 10
)

// secretsDoc asks a node to take a step; without secrets it only answers.
type secretsDoc struct {
	Secrets string `json:"secrets,omitempty"`
	// Uses is the SHA-256 of the secret that the node uses.
	Uses string `json:"uses,omitempty"`
}

// Replacer gives the mesh another secret, and takes part when another node does.
type Replacer struct {
	*Ring
	Self     string
	Peers    *peers.Client
	Router   *peers.Router
	Store    *state.Store
	Others   func() []string // the ids of the other live nodes
	Loopback bool            // the node is reached from its own machine alone
	Log      hclog.Logger
}

const pathSecrets = "/v1/secrets" // POST a step of a replacement

// Routes answers the node that replaces the secret.
func (rep *Replacer) Routes() peers.Routes {
	return peers.Routes{"POST " + pathSecrets: peers.Answer(rep.answer)}
}

// answer takes the step that the node which replaces the secret asks for.
func (rep *Replacer) answer(_ context.Context, asked secretsDoc) (any, error) {
	if asked.Secrets != "" {
		s, err := transport.ParseSecrets(asked.Secrets)
		if err == nil {
			err = rep.Take(s)
		}
		if err != nil {
			return nil, err
		}
	}
	return secretsDoc{Uses: hashOf(rep.Now())}, nil
}

func hashOf(s transport.Secret) string {
	sum := sha256.Sum256(s[:])
	return hex.EncodeToString(sum[:])
}

// tellStep asks a node to take a step, or with nil only for the hash of the secret that it uses.
func (rep *Replacer) tellStep(ctx context.Context, id string, s *transport.Secrets) (uses string, err error) {
	var ask secretsDoc
	if s != nil {
		ask.Secrets = s.Text()
	}
	err = rep.Peers.Ask(ctx, id, pathSecrets, ask, &ask)
	return ask.Uses, err
}

// Replace gives the mesh another secret. It returns the first token of the mesh if there was one, which ends with the old secret.
func (rep *Replacer) Replace(ctx context.Context) (first string, err error) {
	if rep.Loopback && sharesUserSecret(rep.Now(), userSecretDirs()) {
		return "", &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the nodes of this mesh are on loopback and use the secret of their user, which others cannot reach"}
	}
	ctx, cancel := context.WithTimeout(ctx, replaceTime)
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
		if err := rep.Take(step); err != nil { // so this node can go on if only some of the others take the step
			return "", unfinished(err)
		}
		if err := rep.everyNode(ctx, func(ctx context.Context, id string) error {
			_, err := rep.tellStep(ctx, id, &step)
			return err
		}); err != nil {
			return "", err
		}
		clock.Pause(ctx, stepTime)
	}
	rep.Log.Info("the mesh has a new secret")
	return first, ctx.Err()
}

// steps gives the steps that are left. If an earlier replacement ended between two steps, they are the rest of that one.
func (rep *Replacer) steps(ctx context.Context) ([]transport.Secrets, error) {
	have := rep.Secrets()
	var between atomic.Bool
	if err := rep.everyNode(ctx, func(ctx context.Context, id string) error {
		uses, err := rep.tellStep(ctx, id, nil)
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

// everyNode asks all other nodes of the mesh at once. None may be missing, because it would be locked out.
func (rep *Replacer) everyNode(ctx context.Context, ask func(ctx context.Context, id string) error) error {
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
	return unfinished(g.Wait())
}

func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return &apitype.Error{Code: scheduler.CodeUnavailable, Message: "a node did not take the new secret: " + err.Error(), Hint: "the mesh works on; ask again to finish it"}
}

// replaceFirstToken revokes the first tokens of earlier secrets. If there were any, it creates that of the present secret.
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
	token, err := FirstToken(rep.Now())
	if err != nil || !had {
		return "", err
	}
	return token.Text(), do(CreateFirst(token))
}
