package daemon

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/code/modules"
)

// Other machines need the first machine's modules and the directory that contains them.
func TestJoinInstructionsIncludeModules(t *testing.T) {
	t.Parallel()
	for want, path := range map[string][]string{
		"--repo sim":                          nil,
		"--repo sim --path /srv/a --path src": {"/srv/a", ".", "src"},
	} {
		var out strings.Builder
		printJoinInstructions(&out, node.Config{Settings: modules.Settings{Repos: []string{"sim"}, Path: path}}, node.JoinInstructions{JoinToken: "T", JoinAddress: "10.0.0.1:7946"})
		if line := "COFLUX_JOIN_TOKEN=T coflux-node --join 10.0.0.1:7946 " + want + "\n"; !strings.Contains(out.String(), line) {
			t.Errorf("%q not found in %s", line, out.String())
		}
	}
}
