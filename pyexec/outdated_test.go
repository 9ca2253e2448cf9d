package pyexec

import (
	"path/filepath"
	"testing"
)

// Refresh serves code that was just saved, and Outdated reports what could not be imported.
func TestRefresh(t *testing.T) {
	t.Parallel()
	r := newWatching(t, nil, []string{"m"}, map[string]string{"m.py": constant("0")})
	file := filepath.Join(r.dir, "m.py")
	for _, c := range []struct{ text, outdated, answer string }{
		{constant("1"), "", "1"},
		{constant("(2"), file, "1"},
		{constant("3"), "", "3"},
	} {
		r.write("m.py", c.text)
		if got := r.pool.Outdated("m"); got != file {
			t.Errorf("after the change, %q is outdated", got)
		}
		if err := r.pool.Refresh(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := r.pool.Outdated("m"); got != c.outdated {
			t.Errorf("after the import, %q is outdated, want %q", got, c.outdated)
		}
		if h := r.start(Job{Module: "m", Target: "answer"}).wait(t); string(h.value) != c.answer {
			t.Errorf("%s: %s", c.text, h.summary())
		}
	}
}
