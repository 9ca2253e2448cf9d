package auth_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// A workspace inherits secrets from its base workspaces; the nearest definition wins.
func TestSecretsAreInherited(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	base := r.NewWorkspace("p", "base", "")
	middle := r.NewWorkspace("p", "middle", base)
	leaf := r.NewWorkspace("p", "leaf", middle)
	set := func(workspace, name, value string) {
		t.Helper()
		r.OK(&auth.SetSecret{Workspace: workspace, Name: name, Sealed: []byte(value), By: "joe"})
	}
	expect := func(workspace, name, want string) {
		t.Helper()
		got := ""
		if s := r.Store.View().InheritedSecret(workspace, name); s != nil {
			got = string(s.Sealed)
		}
		if got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	set(base, "A", "base")
	set(middle, "A", "middle")
	set(base, "B", "base")
	expect(base, "A", "base")
	expect(leaf, "A", "middle")
	expect(leaf, "B", "base")
	expect(leaf, "C", "")
	if err := r.Step(&auth.DeleteSecret{Workspace: leaf, Name: "A"})[0].Err; err == nil || err.Code != core.CodeNotFound || err.Hint != "the secret is inherited from workspace middle" {
		t.Error(err)
	}
	r.OK(&auth.DeleteSecret{Workspace: middle, Name: "A"})
	expect(leaf, "A", "base")
	r.Refused(core.CodeBadRequest, &auth.SetSecret{Workspace: base, Name: "1A", Sealed: []byte("x")})
	r.Refused(core.CodeNotFound, &auth.SetSecret{Workspace: "Wnone", Name: "A", Sealed: []byte("x")})

	r.OK(&workspaces.ArchiveWorkspace{Workspace: leaf})
	r.OK(&workspaces.ArchiveWorkspace{Workspace: middle})
	r.OK(&workspaces.ArchiveWorkspace{Workspace: base})
	r.Drain()
	for s := range r.Store.View().AllSecrets() {
		t.Errorf("%s outlives its workspace", s.Name)
	}
}

// A duplicate request does not restore an older value.
func TestSecretIsSetOnce(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.NewWorkspace("p", "w", "")
	first := &auth.SetSecret{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "A", Sealed: []byte("old")}
	r.OK(first)
	r.OK(&auth.SetSecret{RequestID: rig.ULIDAt(r.Now + 1), Workspace: w, Name: "A", Sealed: []byte("new")})
	r.OK(first)
	if s := r.Store.View().Secret(w, "A"); string(s.Sealed) != "new" {
		t.Errorf("a late duplicate request restored %q", s.Sealed)
	}
}
