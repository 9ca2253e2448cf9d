package leader

import (
	"bytes"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/google/go-cmp/cmp"
)

// An execution gets the secrets that its target requests, from the nearest workspace, or an error
// that explains how to fix the problem.
func TestSecretsForExecutions(t *testing.T) {
	t.Parallel()
	newVault := func(key byte) *vault.Vault {
		v, err := vault.New(bytes.Repeat([]byte{key}, 32))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	ownVault, otherVault := newVault(1), newVault(2)
	store := state.New()
	scratch := store.Scratch()
	secret := func(v *vault.Vault, workspace, name, value string) *state.Secret {
		return &state.Secret{Workspace: workspace, Name: name, Sealed: v.Seal(workspace, name, value)}
	}
	if err := scratch.Try(func(tx *state.Tx) error {
		for _, r := range []state.Row{
			&state.Workspace{ID: "W1", Project: "p", Name: "default", State: state.WorkspaceActive},
			&state.Workspace{ID: "W2", Project: "p", Name: "staging", Base: "W1", State: state.WorkspaceActive},
			secret(ownVault, "W1", "A", "base"), secret(ownVault, "W1", "B", "base"), secret(ownVault, "W2", "B", "derived"), secret(otherVault, "W2", "C", "locked"),
			&state.Session{ID: "S", Workspace: "W2", Targets: []state.DeclaredTarget{{Module: "m", Name: "pay", Type: state.TypeTask, Secrets: "A B C D"},
				{Module: "m", Name: "report", Type: state.TypeTask}}},
		} {
			tx.Put(r)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	data, err := scratch.Entry(1).Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Apply(data); err != nil {
		t.Fatal(err)
	}
	c := Config{Vault: ownVault}
	secretsFor := func(target string) []wire.Secret {
		return c.secretsFor(store.View(), &state.Execution{Workspace: "W2", Session: "S", Module: "m", Target: target, Type: state.TypeTask})
	}
	want := []wire.Secret{{Name: "A", Value: "base"}, {Name: "B", Value: "derived"},
		{Name: "C", Missing: "secret C in workspace staging cannot be read because it was encrypted with a different mesh's secret: set it again with 'coflux secrets set C --workspace staging'"},
		{Name: "D", Missing: "workspace staging has no secret D: set it with 'coflux secrets set D --workspace staging'"}}
	if diff := cmp.Diff(want, secretsFor("pay")); diff != "" {
		t.Error(diff)
	}
	testNode := Config{Vault: ownVault, TestClock: func() int64 { return 0 }}
	if got := testNode.ResolveSecret(store.View(), "W2", "D").Missing; got != `the test has no secret D: set it with coflux_mesh.set_secret("D", VALUE)` {
		t.Errorf("in a test node: %s", got)
	}
	for secrets, want := range map[string][]wire.Secret{"A B C D": want, "": nil} { // regardless of the served target's secrets
		code := state.SentCodeID(state.Runtime{Python: "3.12"}, state.Declaration{Secrets: secrets})
		got := c.secretsFor(store.View(), &state.Execution{Workspace: "W2", Session: "S", Module: "m", Target: "pay", Type: state.TypeTask, Code: code})
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("sent code that requests %q: %s", secrets, diff)
		}
	}
	if got := secretsFor("report"); got != nil {
		t.Errorf("a target that requests no secrets got %v", got)
	}
}
