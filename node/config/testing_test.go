package config

import (
	"testing"
)

func TestTestNodesShareNoCredentials(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		cfg, token := ForTestNode(t.TempDir(), "test")
		if cfg.Secret == "" {
			t.Fatal("a test node would use the secret of the user's own nodes")
		}
		secrets, err := cfg.MeshSecrets()
		if err != nil {
			t.Fatal(err)
		}
		seen[secrets.Text()], seen[token] = true, true
	}
	if len(seen) != 4 {
		t.Error("two test nodes have the same secret or token")
	}
}
