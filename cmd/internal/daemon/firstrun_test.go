package daemon

import (
	"os"
	"testing"
)

func TestIsFirstRun(t *testing.T) {
	for _, tt := range []struct {
		name        string
		args        []string
		environment []string
		terminal    bool
		hasDataDir  bool
		want        bool
	}{
		{"interactive shell", nil, []string{"HOME=/home/ann"}, true, false, true},
		{"a service", nil, nil, false, false, false},
		{"flags", []string{"--repo", "flow"}, nil, true, false, false},
		{"settings", nil, []string{"COFLUX_NODE_REPO=flow"}, true, false, false},
		{"existing data directory", nil, nil, true, true, false},
	} {
		t.Chdir(t.TempDir())
		if tt.hasDataDir {
			if err := os.Mkdir("coflux-data", 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if got := isFirstRun(tt.args, tt.environment, tt.terminal); got != tt.want {
			t.Errorf("%s: isFirstRun() = %t", tt.name, got)
		}
	}
}
