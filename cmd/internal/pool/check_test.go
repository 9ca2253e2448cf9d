package pool

import (
	"strings"
	"testing"
)

// The shard slurm tests this with a real worker and mount.
func TestRemedyForNoexecMounts(t *testing.T) {
	t.Parallel()
	for problem, want := range map[string]bool{
		"uv venv: cannot start /tmp/w/uv: permission denied":                 true, // from the supervisor
		"fork/exec /tmp/w/bin/python: permission denied":                     true,
		"ImportError: /tmp/w/x.so: failed to map segment from shared object": true,
		"uv venv: cannot start /tmp/w/uv: exec format error":                 false,
		"open /tmp/w/pyproject.toml: permission denied":                      false,
	} {
		if remedy := codeRemedy(problem); strings.Contains(remedy, "noexec") != want {
			t.Errorf("%s: %s", problem, remedy)
		}
	}
}
