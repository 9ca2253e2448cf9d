package health

import "testing"

func TestDevelopmentNodesAreANote(t *testing.T) {
	t.Parallel()
	f := healthySnapshot()
	for i := range f.Diagnostics.Nodes {
		f.Diagnostics.Nodes[i].Unenforced = []string{"no memory limits", "no reserves"}
		f.Mesh.Nodes[i].Machine = nil
	}
	report := Check(f, Options{MaxBackupAge: DefaultMaxBackupAge})
	if !report.Healthy || report.RestartBlocker() != "" {
		t.Errorf("the mesh is not healthy: %+v", report)
	}
	const want = "for development only (a, b): no memory limits; no reserves"
	if notes := report.Checks[1].Notes; len(notes) != 1 || notes[0].Problem != want {
		t.Errorf("got the notes %+v, want %q", notes, want)
	}
}
