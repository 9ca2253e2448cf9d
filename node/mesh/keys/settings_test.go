package keys

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/transport"
)

// Nodes started concurrently by the same user agree on one secret, stored in whichever directory is
// writable.
func TestUserSecret(t *testing.T) {
	t.Parallel()
	dirs := []string{filepath.Join("/proc", "nothing"), filepath.Join(t.TempDir(), "coflux")}
	got := make([]transport.Secret, 20)
	var wg sync.WaitGroup
	for i := range got {
		wg.Go(func() {
			var err error
			if got[i], err = userSecret(dirs); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, s := range got {
		if s != got[0] || s == (transport.Secret{}) {
			t.Fatalf("the secrets differ: %v", got)
		}
	}
	file := filepath.Join(dirs[1], SecretFile)
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := userSecret(dirs); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("a world-readable secret: %v", err)
	}
}

func TestMeshSecret(t *testing.T) {
	t.Parallel()
	secret := transport.NewSecret()
	dir := t.TempDir()
	saved := filepath.Join(dir, SecretFile)
	remote := func(edit func(*Settings)) Settings {
		c := Settings{DataDir: filepath.Join(dir, "none")}
		edit(&c)
		return c
	}
	first, err := remote(func(c *Settings) { c.NewMesh = true }).Secrets()
	if err != nil || first.Primary == (transport.Secret{}) {
		t.Fatalf("the first node: %v, %v", first, err)
	}
	if err := saveSecrets(saved, transport.SingleSecret(secret)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(saved); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	for name, c := range map[string]Settings{
		"from a string":               remote(func(c *Settings) { c.Secret = secret.Text() }),
		"from a file":                 remote(func(c *Settings) { c.SecretFile = saved }),
		"from an earlier start":       remote(func(c *Settings) { c.DataDir, c.Join = dir, []string{"10.1.2.4:7946"} }),
		"the string takes precedence": remote(func(c *Settings) { c.Secret, c.SecretFile = secret.Text(), "/nothing" }),
	} {
		if got, err := c.Secrets(); err != nil || got.Primary != secret {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for want, c := range map[string]Settings{
		"COFLUX_MESH_SECRET cannot be used": remote(func(c *Settings) { c.Secret = "password" }),
		"has a different secret than":       remote(func(c *Settings) { c.DataDir, c.Secret = dir, transport.NewSecret().Text() }),
		"no such file":                      remote(func(c *Settings) { c.SecretFile = "/nothing" }),
		"this node needs a join token":      remote(func(c *Settings) { c.Join = []string{"10.1.2.4:7946"} }),
		"need a shared secret":              remote(func(c *Settings) { c.Join, c.BootstrapExpect = []string{"10.1.2.4:7946"}, 3 }),
		"does not belong to a mesh":         remote(func(*Settings) {}),
	} {
		if _, err := c.Secrets(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A node that was refused by a mesh and then stopped may create its own mesh.
func TestNewMeshAfterRefusedJoin(t *testing.T) {
	t.Parallel()
	c := Settings{DataDir: t.TempDir(), NewMesh: true}
	dir, err := consensus.OpenDir(c.DataDir)
	if err == nil {
		err = dir.Close()
	}
	if err == nil {
		err = os.MkdirAll(filepath.Join(c.DataDir, "raft"), 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(c.DataDir, "raft", "log.db"), nil, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if s, err := c.Secrets(); err != nil || s.Primary == (transport.Secret{}) {
		t.Errorf("%v, %v", s, err)
	}
}

// A stopped node adopts the mesh's shared secret, and can still decrypt data that was encrypted
// with its previous secret.
func TestAdopt(t *testing.T) {
	t.Parallel()
	dir, shared := t.TempDir(), transport.NewSecret()
	file := filepath.Join(t.TempDir(), "common")
	if err := os.WriteFile(file, []byte(shared.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := InstallSecret(dir, file); err == nil || !strings.Contains(err.Error(), "is not a node's data directory") {
		t.Errorf("an empty directory: %v", err)
	}
	opened, err := consensus.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := InstallSecret(dir, file); err == nil {
		t.Error("a running node adopted a different secret")
	}
	opened.Close()
	previous := transport.NewSecret()
	if err := saveSecrets(filepath.Join(dir, SecretFile), transport.SingleSecret(previous)); err != nil {
		t.Fatal(err)
	}
	c := Settings{DataDir: dir, SecretFile: file}
	if _, err := c.Secrets(); err == nil || !strings.Contains(err.Error(), "coflux-node init --data-dir "+dir+" --secret-file FILE") {
		t.Errorf("a node with a different secret: %v", err)
	}
	for range 2 {
		if err := InstallSecret(dir, file); err != nil {
			t.Fatal(err)
		}
		if got, err := c.Secrets(); err != nil || got.Primary != shared || len(got.Previous) != 1 || got.Previous[0] != previous {
			t.Errorf("%v, %v", got, err)
		}
	}
}
