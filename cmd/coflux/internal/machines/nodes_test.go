package machines

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestVersionMismatch checks that version differences are reported, except for a gossip-only node
// that holds no state.
func TestVersionMismatch(t *testing.T) {
	t.Parallel()
	nodes := []client.Node{{Name: "a", Role: "leader", Version: "0.1.0"}, {Name: "b", Role: "voter", Version: "0.1.0"}, {Name: "c", Role: "none", Version: "0.2.0"}}
	var out strings.Builder
	a := &cli.App{Stdout: &out}
	if printVersions(a, nodes); out.Len() > 0 {
		t.Errorf("printed %q for a single version", &out)
	}
	nodes[2].Role = "replica"
	if printVersions(a, nodes); !strings.Contains(out.String(), "0.1.0 on a, b; 0.2.0 on c.") {
		t.Errorf("printed %q", &out)
	}
}

func TestImportFailure(t *testing.T) {
	t.Parallel()
	c := &client.Client{Base: clitest.NewFakeNode().URL, HTTPClient: http.DefaultClient}
	want := "module broken failed to import on node beta: ImportError: no module named x\nline two"
	if got := cli.ImportFailure(t.Context(), c, "broken"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := cli.ImportFailure(t.Context(), c, "example1.repo"); got != "" {
		t.Errorf("import failure reported for a served module: %q", got)
	}
}
