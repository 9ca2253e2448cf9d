package scheduler

import "testing"

// TestSecretsAreInherited: a workspace has its own secrets and those of its bases, and the nearest
// one counts.
func TestSecretsAreInherited(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	base := r.room("p", "base", "")
	middle := r.room("p", "middle", base)
	leaf := r.room("p", "leaf", middle)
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
	if err := r.step(&DeleteSecret{Workspace: leaf, Name: "A"})[0].Err; err == nil || err.Code != CodeNotFound || err.Hint != "it inherits the one of the workspace middle" {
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

// TestSecretIsSetOnce: a request that arrives again does not bring an older value back.
func TestSecretIsSetOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.room("p", "w", "")
	first := &SetSecret{RequestID: ulidAt(r.now), Workspace: w, Name: "A", Sealed: []byte("old")}
	r.ok(first)
	r.ok(&SetSecret{RequestID: ulidAt(r.now + 1), Workspace: w, Name: "A", Sealed: []byte("new")})
	r.ok(first)
	if s := r.store.View().Secret(w, "A"); string(s.Sealed) != "new" {
		t.Errorf("a late repeat brought back %q", s.Sealed)
	}
}
