package pyexec

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Refresh serves code that was just saved, and Outdated reports the file that failed to import.
func TestRefresh(t *testing.T) {
	t.Parallel()
	r := newReloadingEngineWithWatcher(t, nil, []string{"m"}, map[string]string{"m.py": constantModule("0")})
	file := filepath.Join(r.dir, "m.py")
	for _, c := range []struct{ text, outdated, result string }{
		{constantModule("1"), "", "1"},
		{constantModule("(2"), file, "1"},
		{constantModule("3"), "", "3"},
	} {
		r.write("m.py", c.text)
		if got, _ := r.pool.Catalog.Outdated("m"); got != file {
			t.Errorf("after the change: Outdated() = %q", got)
		}
		if err := r.pool.Watcher.Refresh(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, _ := r.pool.Catalog.Outdated("m"); got != c.outdated {
			t.Errorf("after the import: Outdated() = %q, want %q", got, c.outdated)
		}
		if h := r.start(protocol.Job{Module: "m", Target: "answer"}).wait(t); string(h.value) != c.result {
			t.Errorf("%s: %s", c.text, h.summary())
		}
	}
}
