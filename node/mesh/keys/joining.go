package keys

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// A machine that is to join the mesh knows a join token, and the gossip address of a node. It connects there with TLS, recognises the mesh by the
// fingerprint in the token, and sends a joinRequest. The answer has the secret of the mesh, once a majority has committed that this machine has used the
// token.

// JoinVariable is the environment variable with a join token.
const JoinVariable = "COFLUX_JOIN_TOKEN"

type joinRequest struct {
	Token string `json:"token"`
	// Machine is a secret of the machine, by which the mesh recognises it if it asks again.
	Machine string `json:"machine"`
}

type joinAnswer struct {
	Secret string `json:"secret,omitempty"`
	// Refused says why the machine may not join, and Later why it cannot join now.
	Refused string `json:"refused,omitempty"`
	Later   string `json:"later,omitempty"`
}

const (
	askTime      = 5 * time.Second  // until the request has arrived
	joinTime     = 20 * time.Second // for one conversation
	joinPatience = time.Minute      // until a node can be reached
	maxAsking    = 128              // connections without a request
	maxJoining   = 32               // requests that are answered at once
)

// AskToJoin gets the secret of the mesh for a node that was given a join token, and writes it into the data directory. If the node has it already,
// AskToJoin does nothing.
func (c Settings) AskToJoin(ctx context.Context, log hclog.Logger) error {
	if c.JoinToken == "" && c.JoinTokenFile == "" {
		return nil
	}
	token, err := c.joinToken()
	if err != nil {
		return err
	}
	if secrets, err := read(filepath.Join(c.DataDir, SecretFile)); err == nil {
		known := &identities{}
		if err := known.use(secrets); err != nil || !slices.Contains(known.meshes(), token.Mesh) {
			return errors.Join(err, fmt.Errorf("the join token is for another mesh than the one that the data directory %s belongs to: leave it out, or name another --data-dir", c.DataDir))
		}
		return nil
	}
	if len(c.Join) == 0 {
		return errors.New("a join token needs --join, with the address of a node of the mesh")
	}
	dir, err := consensus.OpenDir(c.DataDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	machine, err := machineSecret(dir.Path())
	if err != nil {
		return err
	}
	secrets, err := askToJoin(ctx, c.Join, token, machine, log)
	if err != nil {
		return err
	}
	if err := keep(filepath.Join(dir.Path(), SecretFile), secrets); err != nil {
		return err
	}
	log.Info("this machine was taken into the mesh")
	return os.Remove(filepath.Join(dir.Path(), machineFile))
}

// machineFile holds the secret of a machine that is joining. It is written before the machine asks, so that it is the same one after a crash.
const machineFile = ".joining"

func machineSecret(dir string) (transport.Secret, error) {
	file := filepath.Join(dir, machineFile)
	if s, err := read(file); err == nil {
		return s.Now, nil
	}
	s := transport.NewSecret()
	return s, keep(file, transport.Only(s))
}

// askToJoin asks one node after the other until one answers.
func askToJoin(ctx context.Context, nodes []string, token trust.Token, machine transport.Secret, log hclog.Logger) (transport.Secrets, error) {
	ctx, cancel := context.WithTimeout(ctx, joinPatience)
	defer cancel()
	said := ""
	for {
		var failures []error
		for _, at := range nodes {
			answer, err := askNode(ctx, at, token, machine)
			switch {
			case err == nil && answer.Secret != "":
				return transport.ParseSecrets(answer.Secret)
			case answer.Refused != "":
				return transport.Secrets{}, fmt.Errorf("the mesh at %s does not take this machine in: %s; 'coflux join-token' makes another one", at, answer.Refused)
			case errors.Is(err, trust.ErrOtherMesh):
				return transport.Secrets{}, fmt.Errorf("the node at %s belongs to another mesh than the join token, or the mesh got a new secret since: check --join, and make another token with 'coflux join-token'", at)
			case err == nil:
				err = errors.New(answer.Later)
			}
			failures = append(failures, fmt.Errorf("%s: %w", at, err))
		}
		why := errors.Join(failures...)
		if text := why.Error(); text != said && ctx.Err() == nil {
			said = text
			log.Warn("this machine cannot join the mesh yet; it asks again every second", "error", why)
		}
		if !clock.Pause(ctx, time.Second) {
			return transport.Secrets{}, fmt.Errorf("no node answered this machine, which is to join the mesh: %s; check --join, and that the TCP port is open", said)
		}
	}
}

func askNode(ctx context.Context, at string, token trust.Token, machine transport.Secret) (answer joinAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	dialer := tls.Dialer{Config: trust.PinnedNode(token.Mesh)}
	conn, err := dialer.DialContext(ctx, "tcp", at)
	if err != nil {
		return answer, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := json.NewEncoder(conn).Encode(joinRequest{Token: token.Text(), Machine: machine.Text()}); err != nil {
		return answer, err
	}
	var other *json.SyntaxError
	err = json.NewDecoder(io.LimitReader(conn, maxSecrets)).Decode(&answer)
	if errors.As(err, &other) || err != nil && strings.Contains(err.Error(), "tls: certificate required") {
		err = errors.New("a node of the mesh listens there, but machines join at its gossip port, which is 7946 unless it has another --gossip-port")
	}
	return answer, err
}
