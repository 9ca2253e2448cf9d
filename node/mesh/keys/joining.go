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

// A joining machine has a join token and the gossip address of a node. It connects to that address
// over TLS, authenticates the mesh by the fingerprint in the token, and sends a joinRequest. The
// response contains the mesh secret, and is sent once a majority has committed that this machine
// has used the token.

// JoinEnvVar is the environment variable that holds a join token.
const JoinEnvVar = "COFLUX_JOIN_TOKEN"

type joinRequest struct {
	Token string `json:"token"`
	// Machine is a per-machine secret that lets the mesh recognize a retry.
	Machine string `json:"machine"`
}

type joinResponse struct {
	Secret string `json:"secret,omitempty"`
	// Refused is the reason why the machine may not join. RetryReason is the reason why it cannot
	// join yet.
	Refused     string `json:"refused,omitempty"`
	RetryReason string `json:"later,omitempty"`
}

const (
	joinReadTimeout     = 5 * time.Second  // for the request to arrive
	joinExchangeTimeout = 20 * time.Second // for one request and its response
	joinRetryTimeout    = time.Minute      // for reaching a node
	maxPendingJoinConns = 128              // connections that have not sent a request
	maxConcurrentJoins  = 32               // requests handled concurrently
)

// RequestJoin fetches the mesh secret for a node that was given a join token, and writes it to the
// data directory. It does nothing if the node already has the secret.
func (c Settings) RequestJoin(ctx context.Context, log hclog.Logger) error {
	if c.JoinToken == "" && c.JoinTokenFile == "" {
		return nil
	}
	token, err := c.joinToken()
	if err != nil {
		return err
	}
	if secrets, err := readSecrets(filepath.Join(c.DataDir, SecretFile)); err == nil {
		ids := &identities{}
		if err := ids.use(secrets); err != nil || !slices.Contains(ids.fingerprints(), token.Mesh) {
			return errors.Join(err, fmt.Errorf("the join token is for a different mesh than the one that data directory %s belongs to: omit the token, or use a different --data-dir", c.DataDir))
		}
		return nil
	}
	if len(c.Join) == 0 {
		return errors.New("a join token requires --join with the address of a node in the mesh")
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
	secrets, err := joinAny(ctx, c.Join, token, machine, log)
	if err != nil {
		return err
	}
	if err := saveSecrets(filepath.Join(dir.Path(), SecretFile), secrets); err != nil {
		return err
	}
	log.Info("this machine was admitted to the mesh")
	return os.Remove(filepath.Join(dir.Path(), machineFile))
}

// machineFile holds the secret of a joining machine. It is written before the join request is sent,
// so that the machine uses the same secret after a crash.
const machineFile = ".joining"

func machineSecret(dir string) (transport.Secret, error) {
	file := filepath.Join(dir, machineFile)
	if s, err := readSecrets(file); err == nil {
		return s.Primary, nil
	}
	s := transport.NewSecret()
	return s, saveSecrets(file, transport.SingleSecret(s))
}

// joinAny sends the join request to each node in turn until one responds.
func joinAny(ctx context.Context, nodes []string, token trust.Token, machine transport.Secret, log hclog.Logger) (transport.Secrets, error) {
	ctx, cancel := context.WithTimeout(ctx, joinRetryTimeout)
	defer cancel()
	lastLogged := ""
	for {
		var failures []error
		for _, addr := range nodes {
			response, err := sendJoinRequest(ctx, addr, token, machine)
			switch {
			case err == nil && response.Secret != "":
				return transport.ParseSecrets(response.Secret)
			case response.Refused != "":
				return transport.Secrets{}, fmt.Errorf("the mesh at %s refused to admit this machine: %s; create a new token with 'coflux join-token'", addr, response.Refused)
			case errors.Is(err, trust.ErrOtherMesh):
				return transport.Secrets{}, fmt.Errorf("the node at %s belongs to a different mesh than the join token, or the mesh secret has since been rotated: check --join, and create a new token with 'coflux join-token'", addr)
			case err == nil:
				err = errors.New(response.RetryReason)
			}
			failures = append(failures, fmt.Errorf("%s: %w", addr, err))
		}
		joinErr := errors.Join(failures...)
		if text := joinErr.Error(); text != lastLogged && ctx.Err() == nil {
			lastLogged = text
			log.Warn("cannot join the mesh yet; retrying every second", "error", joinErr)
		}
		if !clock.Sleep(ctx, time.Second) {
			return transport.Secrets{}, fmt.Errorf("cannot join the mesh because no node responded: %s; check --join, and that the TCP port is open", lastLogged)
		}
	}
}

func sendJoinRequest(ctx context.Context, addr string, token trust.Token, machine transport.Secret) (response joinResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, joinExchangeTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: trust.PinnedNode(token.Mesh)}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return response, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := json.NewEncoder(conn).Encode(joinRequest{Token: token.Text(), Machine: machine.Text()}); err != nil {
		return response, err
	}
	var syntaxErr *json.SyntaxError
	err = json.NewDecoder(io.LimitReader(conn, maxSecretsBytes)).Decode(&response)
	if errors.As(err, &syntaxErr) || err != nil && strings.Contains(err.Error(), "tls: certificate required") {
		err = errors.New("a mesh node is listening there, but machines must join at its gossip port (--gossip-port, 7946 by default)")
	}
	return response, err
}

// HandleRefusal returns the error that stops a node that was started with the wrong secret. For a node
// that already belongs to a mesh, it only logs the refusal and returns nil.
func HandleRefusal(dir *consensus.Dir, err error, log hclog.Logger) error {
	if dir.HadState() {
		log.Error(
			"this node's secret differs from that of the nodes it is configured to join; if it belongs to their mesh, write their secret to a file with 'coflux-node init --data-dir THEIRS --out keys' "+
				"and install it on this node, while it is stopped, with 'coflux-node init --data-dir "+dir.Path()+" --secret-file FILE'",
			"error",
			err,
		)
		return nil
	}
	err = fmt.Errorf(
		"%w; run 'coflux join-token' on a machine in that mesh, and start this node with the environment variable %s",
		err,
		JoinEnvVar,
	)
	os.Remove(filepath.Join(dir.Path(), SecretFile)) // so that the next start fetches a new secret
	return err
}
