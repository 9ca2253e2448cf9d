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
// there are none, nodes on loopback share one secret per user, and beyond loopback a node that
// creates a mesh generates one. Other nodes obtain it with a join token (see Settings.RequestJoin).
func (c Settings) Secrets() (s transport.Secrets, err error) {
	file := filepath.Join(c.DataDir, SecretFile)
	kept, err := readSecrets(file)
	switch {
	case c.Secret != "" || c.SecretFile != "":
		return c.configuredSecrets(file, kept, err == nil)
	case !errors.Is(err, fs.ErrNotExist):
		return kept, err
	case c.Loopback:
		shared, err := userSecret(userSecretDirs())
		return transport.Only(shared), err
	case c.hasState():
		return c.firstSecret()
	case c.NewMesh:
		return transport.Only(transport.NewSecret()), nil
	case c.BootstrapExpect > 0:
		return s, errors.New("nodes that create a mesh together need a common secret: make it with 'coflux-node init --out DIRECTORY', and name its file mesh-secret with --secret-file on each machine")
	case len(c.Join) > 0:
		return s, fmt.Errorf("this node needs a join token: run 'coflux join-token' on a machine of the mesh, and start this node with the variable %s, or --join-token-file", JoinVariable)
	}
	return s, errors.New("this node belongs to no mesh: create one with --new-mesh, or join one with --join and a join token")
}

// configuredSecrets returns the secrets in the settings, unless the mesh secret has been rotated
// since the settings were written.
func (c Settings) configuredSecrets(file string, kept transport.Secrets, isKept bool) (s transport.Secrets, err error) {
	from := c.SecretFile
	if c.Secret != "" {
		from = SecretVariable
		if s, err = transport.ParseSecrets(c.Secret); err != nil {
			return s, fmt.Errorf("%s cannot be used: %w", SecretVariable, err)
		}
	} else if s, err = readSecrets(c.SecretFile); err != nil {
		return s, err
	}
	switch {
	case !isKept || slices.Contains(s.Past, kept.Now):
		return s, nil
	case slices.Contains(kept.All(), s.Now):
		return kept, nil
	}
	return s, fmt.Errorf("%s has another secret than the mesh of this node, which is in %s: leave it out, or run 'coflux-node init --data-dir %s --secret-file FILE' if all nodes of the mesh get the secret in FILE",
		from, file, c.DataDir)
}

func (c Settings) hasState() bool {
	if _, err := os.Stat(filepath.Join(c.DataDir, "raft", "log.db")); err != nil {
		return false
	}
	_, err := consensus.Members(c.DataDir)
	return !errors.Is(err, consensus.ErrNoState) // an earlier start found no mesh
}

// firstSecret generates a secret for a state that has none, because it was restored from a backup
// or written before nodes had secrets. Only a single-node mesh may do so: several nodes would each
// generate a different secret and never find each other again.
func (c Settings) firstSecret() (s transport.Secrets, err error) {
	members, err := consensus.Members(c.DataDir)
	if err != nil {
		return s, err
	}
	if members > 1 {
		return s, fmt.Errorf("the %d nodes of this mesh need a common secret, which they had not before: run 'coflux-node init --out keys' once, copy keys/mesh-secret to each machine, and start each node with --secret-file mesh-secret", members)
	}
	return transport.Only(transport.NewSecret()), nil
}

func (c Settings) joinToken() (trust.Token, error) {
	text, from := c.JoinToken, JoinVariable
	if text == "" {
		from = c.JoinTokenFile
		var err error
		if text, err = decode.File(from); err != nil {
			return trust.Token{}, fmt.Errorf("the join token cannot be read: %w", err)
		}
	}
	token, err := trust.ParseToken(trust.JoinPrefix, text)
	if err != nil {
		err = fmt.Errorf("%s has no join token: %w; 'coflux join-token' makes one", from, err)
	}
	return token, err
}
