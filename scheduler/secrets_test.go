package scheduler

import "testing"

// A workspace inherits secrets from its base workspaces; the nearest definition wins.
func TestSecretsAreInherited(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	base := r.newWorkspace("p", "base", "")
	middle := r.newWorkspace("p", "middle", base)
	leaf := r.newWorkspace("p", "leaf", middle)
	set := func(workspace, name, value string) {
		t.Helper()
		r.ok(&SetSecret{Workspace: workspace, Name: name, Sealed: []byte(value), By: "joe"})
	}
	expect := func(workspace, name, want string) {
		t.Helper()
		got := ""
		if s := r.store.View().InheritedSecret(workspace, name); s != nil {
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
	if err := r.step(&DeleteSecret{Workspace: leaf, Name: "A"})[0].Err; err == nil || err.Code != CodeNotFound || err.Hint != "the secret is inherited from workspace middle" {
		t.Error(err)
	}
	r.ok(&DeleteSecret{Workspace: middle, Name: "A"})
	expect(leaf, "A", "base")
	r.refused(CodeBadRequest, &SetSecret{Workspace: base, Name: "1A", Sealed: []byte("x")})
	r.refused(CodeNotFound, &SetSecret{Workspace: "Wnone", Name: "A", Sealed: []byte("x")})

	r.ok(&ArchiveWorkspace{Workspace: leaf})
	r.ok(&ArchiveWorkspace{Workspace: middle})
	r.ok(&ArchiveWorkspace{Workspace: base})
	r.drain()
	for s := range r.store.View().AllSecrets() {
		t.Errorf("%s outlives its workspace", s.Name)
	}
}

// A duplicate request does not restore an older value.
func TestSecretIsSetOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.newWorkspace("p", "w", "")
	first := &SetSecret{RequestID: ulidAt(r.now), Workspace: w, Name: "A", Sealed: []byte("old")}
	r.ok(first)
	r.ok(&SetSecret{RequestID: ulidAt(r.now + 1), Workspace: w, Name: "A", Sealed: []byte("new")})
	r.ok(first)
	if s := r.store.View().Secret(w, "A"); string(s.Sealed) != "new" {
		t.Errorf("a late duplicate request restored %q", s.Sealed)
	}
}
