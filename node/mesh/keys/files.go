package keys

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

// SecretFile is the name of the file that holds the mesh secret, both in a node's data directory
// and in the directory shared by the nodes of one user.
const SecretFile = "mesh-secret"

// SecretEnvVar is the environment variable that provides the mesh secret to a node.
const SecretEnvVar = "COFLUX_MESH_SECRET"

func readSecrets(file string) (s transport.Secrets, err error) {
	text, err := decode.File(file)
	if err != nil {
		return s, fmt.Errorf("cannot read the mesh secret: %w", err)
	}
	if s, err = transport.ParseSecrets(text); err != nil {
		err = fmt.Errorf("cannot use file %s: %w", file, err)
	}
	return s, err
}

// saveSecrets writes s to a file that only its owner can read, unless the file already contains s.
func saveSecrets(file string, s transport.Secrets) error {
	if old, err := readSecrets(file); err == nil && old.Text() == s.Text() {
		return nil
	}
	// Sync the directory too: a node that lost a rotation step could be locked out.
	if err := atomicfile.Write(file, []byte(s.Text()), atomicfile.Options{Sync: atomicfile.SyncAll}); err != nil {
		return fmt.Errorf("cannot save the mesh secret: %w", err)
	}
	return nil
}

// WriteKeys writes a mesh's secret, first token and CA certificate to the directory out, and
// returns the paths of the files. It uses the mesh of the node in dataDir, or a new mesh if dataDir
// is empty.
func WriteKeys(out, dataDir string) (files []string, err error) {
	secrets := transport.SingleSecret(transport.NewSecret())
	if dataDir != "" {
		if secrets, err = readSecrets(filepath.Join(dataDir, SecretFile)); err != nil {
			return nil, err
		}
	}
	authority, err := secrets.Primary.Authority()
	if err != nil {
		return nil, err
	}
	admin, err := FirstToken(secrets.Primary)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(out, 0o700); err != nil {
		return nil, fmt.Errorf("cannot write the keys: %w", err)
	}
	for _, f := range []struct {
		name string
		text []byte
		mode fs.FileMode
	}{{SecretFile, []byte(secrets.Text()), 0o600}, {"admin-token", []byte(admin.Text() + "\n"), 0o600}, {"ca.pem", authority.PEM(), 0o644}} {
		path := filepath.Join(out, f.name)
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
		if err == nil {
			files = append(files, path)
			_, err = file.Write(f.text)
			err = errors.Join(err, file.Close())
		}
		if err != nil {
			for _, created := range files { // an incomplete set would block the next attempt
				_ = os.Remove(created)
			}
			return nil, fmt.Errorf("cannot write the keys: %w", err)
		}
	}
	return files, nil
}

// SecretAndToken returns a mesh secret and its first token. It creates a secret if given is empty.
func SecretAndToken(given string) (secret, token string, err error) {
	secret = strings.TrimSpace(cmp.Or(given, transport.SingleSecret(transport.NewSecret()).Text()))
	secrets, err := transport.ParseSecrets(secret)
	if err != nil {
		return "", "", fmt.Errorf("%s cannot be used: %w", SecretEnvVar, err)
	}
	admin, err := FirstToken(secrets.Primary)
	return secret, admin.Text(), err
}

// InstallSecret installs the secret in file on a stopped node. All nodes of the mesh must be given
// the same secret. Previous secrets are kept to decrypt existing data.
func InstallSecret(dataDir, file string) error {
	newSecrets, err := readSecrets(file)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dataDir, "lineage")); err != nil {
		return fmt.Errorf("%s is not a node's data directory: check --data-dir", dataDir)
	}
	dir, err := consensus.OpenDir(dataDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	path := filepath.Join(dir.Path(), SecretFile)
	oldSecrets, err := readSecrets(path)
	if errors.Is(err, fs.ErrNotExist) {
		return saveSecrets(path, newSecrets)
	}
	if err != nil {
		return err
	}
	for _, secret := range oldSecrets.All() {
		if !slices.Contains(newSecrets.All(), secret) {
			newSecrets.Previous = append(newSecrets.Previous, secret)
		}
	}
	return saveSecrets(path, newSecrets)
}

// userSecretDirs returns the directories in which the current user's nodes search for their shared
// secret. The home directory comes from the system's user database, because HOME may be unset and
// differs under sudo. A user without a home directory gets a directory in /tmp.
func userSecretDirs() []string {
	var dirs []string
	if u, err := user.Current(); err == nil {
		if info, err := os.Stat(u.HomeDir); err == nil && info.IsDir() {
			dirs = append(dirs, filepath.Join(u.HomeDir, ".config", "coflux"))
		}
	}
	return append(dirs, filepath.Join("/tmp", "coflux-"+strconv.Itoa(os.Geteuid())))
}

// userSecret returns the secret in the first usable directory of dirs. The first node creates it.
func userSecret(dirs []string) (s transport.Secret, err error) {
	for _, dir := range dirs {
		if err = os.MkdirAll(dir, 0o700); err != nil {
			continue
		}
		file := filepath.Join(dir, SecretFile)
		if _, err = os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
			text := transport.SingleSecret(transport.NewSecret()).Text()
			err = atomicfile.WriteNew(file, []byte(text), atomicfile.Options{Sync: atomicfile.SyncContent}) // fails if another node created it first
			if err != nil && !errors.Is(err, fs.ErrExist) {
				continue
			}
		}
		if err := checkPrivate(dir, file); err != nil {
			return s, err
		}
		secrets, err := readSecrets(file)
		return secrets.Primary, err
	}
	return s, fmt.Errorf("no usable directory for the secret that this user's nodes share on loopback; set %s to the output of 'openssl rand -hex 32' for all of them: %w", SecretEnvVar, err)
}

// sharesUserSecret reports whether s is the secret that userSecret returns.
func sharesUserSecret(s transport.Secret, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		secrets, err := readSecrets(filepath.Join(dir, SecretFile))
		return err == nil && secrets.Primary == s
	})
}

// checkPrivate returns an error if another user could have created, or could read, one of the files
// or directories.
func checkPrivate(paths ...string) error {
	for _, path := range paths {
		link, err := os.Lstat(path) // it may be a symlink owned by this user
		if err != nil {
			return fmt.Errorf("cannot read the mesh secret: %w", err)
		}
		info, err := os.Stat(path)
		if err != nil {
			return fmt.Errorf("cannot read the mesh secret: %w", err)
		}
		ownedByUser := func(i fs.FileInfo) bool {
			owner, ok := i.Sys().(*syscall.Stat_t)
			return ok && int(owner.Uid) == os.Geteuid()
		}
		forbiddenBits := fs.FileMode(0o077)
		if info.IsDir() {
			forbiddenBits = 0o022
		}
		if !ownedByUser(link) || !ownedByUser(info) || info.Mode()&forbiddenBits != 0 {
			return fmt.Errorf("%s holds the secret for this user's nodes, but other users can modify or read it, or another user owns it: remove it, or set %s", path, SecretEnvVar)
		}
	}
	return nil
}
