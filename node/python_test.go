package node

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
)

// A module with its own environment runs in that environment. Python's resource limits also come
// from the configuration.
func TestEnvironmentAndLimits(t *testing.T) {
	t.Parallel()
	dir := module(t, "isolated", "import resource, sys\nfrom coflux import workflow\n\n@workflow()\ndef describe():\n    return [sys.prefix, resource.getrlimit(resource.RLIMIT_NOFILE)[0]]\n")
	env := filepath.Join(dir, "env")
	if out, err := exec.Command("python3", "-m", "venv", "--without-pip", env).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	n := startNode(t, "one", func(c *config.Config) {
		c.Repos, c.Path, c.Limits = []string{"isolated@" + env}, []string{dir}, []string{"files=300"}
	})
	r := submit(t, n, "isolated", "describe")
	if want := `["` + env + `",300]`; r.Type != state.ResultValue || strings.ReplaceAll(string(r.Value.Data), " ", "") != want {
		t.Errorf("%v %+v %s, want %s", r.Type, r.Error, r.Value.Data, want)
	}
}
