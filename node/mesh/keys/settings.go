package keys

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

// Settings specifies where a node gets its secrets and which mesh it joins.
type Settings struct {
	DataDir                  string
	Secret, SecretFile       string // the mesh secret, as a string or in a file
	JoinToken, JoinTokenFile string // likewise
	Join                     []string
	NewMesh                  bool
	BootstrapExpect          int
	Loopback                 bool // the node is reachable only from its own machine
}

// Secrets returns the secrets of the node's mesh, from the settings or from an earlier start. If
// there are none, nodes on loopback share one secret per user; otherwise, a node that creates a
// mesh generates one. Other nodes obtain it with a join token (see Settings.RequestJoin).
func (c Settings) Secrets() (s transport.Secrets, err error) {
	file := filepath.Join(c.DataDir, SecretFile)
	stored, err := readSecrets(file)
	switch {
	case c.Secret != "" || c.SecretFile != "":
		return c.configuredSecrets(file, stored, err == nil)
	case !errors.Is(err, fs.ErrNotExist):
		return stored, err
	case c.Loopback:
		shared, err := userSecret(userSecretDirs())
		return transport.SingleSecret(shared), err
	case c.hasState():
		return c.firstSecret()
	case c.NewMesh:
		return transport.SingleSecret(transport.NewSecret()), nil
	case c.BootstrapExpect > 0:
		return s, errors.New("nodes that create a mesh together need a shared secret: generate it with 'coflux-node init --out DIRECTORY', and pass the resulting mesh-secret file with --secret-file on each machine")
	case len(c.Join) > 0:
		return s, fmt.Errorf("this node needs a join token: run 'coflux join-token' on a machine in the mesh, and start this node with the environment variable %s or with --join-token-file", JoinEnvVar)
	}
	return s, errors.New("this node does not belong to a mesh: create one with --new-mesh, or join one with --join and a join token")
}

// configuredSecrets returns the secrets in the settings, unless the mesh secret has been rotated
// since the settings were written.
func (c Settings) configuredSecrets(file string, stored transport.Secrets, isStored bool) (s transport.Secrets, err error) {
	source := c.SecretFile
	if c.Secret != "" {
		source = SecretEnvVar
		if s, err = transport.ParseSecrets(c.Secret); err != nil {
			return s, fmt.Errorf("%s cannot be used: %w", SecretEnvVar, err)
		}
	} else if s, err = readSecrets(c.SecretFile); err != nil {
		return s, err
	}
	switch {
	case !isStored || slices.Contains(s.Previous, stored.Primary):
		return s, nil
	case slices.Contains(stored.All(), s.Primary):
		return stored, nil
	}
	return s, fmt.Errorf("%s has a different secret than this node's mesh, whose secret is in %s: use that one, omit it, or run 'coflux-node init --data-dir %s --secret-file FILE' if all nodes of the mesh are switching to the secret in FILE",
		source, file, c.DataDir)
}

func (c Settings) hasState() bool {
	if _, err := os.Stat(filepath.Join(c.DataDir, "raft", "log.db")); err != nil {
		return false
	}
	_, err := consensus.MemberCount(c.DataDir)
	return !errors.Is(err, consensus.ErrNoState) // an earlier start found no mesh
}

// firstSecret generates a secret for existing state that has no secret because it was restored from
// a backup or written before nodes had secrets. Only a single-node mesh may do so: several nodes
// would each generate a different secret and never find each other again.
func (c Settings) firstSecret() (s transport.Secrets, err error) {
	members, err := consensus.MemberCount(c.DataDir)
	if err != nil {
		return s, err
	}
	if members > 1 {
		return s, fmt.Errorf("the %d nodes of this mesh need a shared secret and do not have one yet: run 'coflux-node init --out keys' once, copy keys/mesh-secret to each machine, and start each node with --secret-file mesh-secret", members)
	}
	return transport.SingleSecret(transport.NewSecret()), nil
}

func (c Settings) joinToken() (trust.Token, error) {
	text, source := c.JoinToken, JoinEnvVar
	if text == "" {
		source = c.JoinTokenFile
		var err error
		if text, err = decode.File(source); err != nil {
			return trust.Token{}, fmt.Errorf("cannot read the join token: %w", err)
		}
	}
	token, err := trust.ParseToken(trust.JoinPrefix, text)
	if err != nil {
		err = fmt.Errorf("%s does not contain a join token: %w; create one with 'coflux join-token'", source, err)
	}
	return token, err
}
