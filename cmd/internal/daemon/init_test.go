package daemon

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
)

// Other machines need the first machine's modules and the directory that contains them.
func TestJoinInstructionsIncludeModules(t *testing.T) {
	t.Parallel()
	for want, path := range map[string][]string{
		"--repo sim":                          nil,
		"--repo sim --path /srv/a --path src": {"/srv/a", ".", "src"},
	} {
		var out strings.Builder
		printJoinInstructions(
			&out,
			config.Config{Settings: modules.Settings{Repos: []string{"sim"}, Path: path}},
			config.JoinInstructions{JoinToken: "T", JoinAddress: "10.0.0.1:7946"},
		)
		if line := "COFLUX_JOIN_TOKEN=T coflux-node --join 10.0.0.1:7946 " + want + "\n"; !strings.Contains(
			out.String(),
			line,
		) {
			t.Errorf("%q not found in %s", line, out.String())
		}
	}
}

func TestFailedInitRemovesOnlyItsOwnFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	status := initMain("init", []string{"--out", dir}, nil, io.Discard, io.Discard)
	if left, _ := os.ReadDir(dir); status != exitFailed || len(left) != 1 || left[0].Name() != "ca.pem" {
		t.Errorf("status %d, files %v", status, left)
	}
}

func TestLostOutputIsAFailure(t *testing.T) {
	t.Parallel()
	_, closed := io.Pipe()
	_ = closed.Close()
	for _, args := range [][]string{{"--help"}, {"--version"}, {"init", "--json", "--out", t.TempDir()}} {
		var stderr strings.Builder
		status := Main("coflux-node", args, func(string) (string, bool) { return "", false }, closed, &stderr)
		if status != exitFailed || strings.Count(stderr.String(), "cannot write to standard output") != 1 {
			t.Errorf("%v: status %d: %s", args, status, &stderr)
		}
	}
}
