package deploy

import (
	"os"
	"reflect"
	"testing"
	"testing/fstest"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// Packages are selected for the nodes that will install them, and no other node of the mesh can
// block a deployment.
func TestInstallTargets(t *testing.T) {
	t.Parallel()
	got := servingNodes([]client.Node{
		{Python: "3.12.1", Platform: "x86_64 musl", Workspace: "default", State: "alive"}, {Python: "3.8.1", Workspace: "old", State: "alive"},
		{Python: "3.9.1", State: "alive"}, {Workspace: "default", State: "alive"}, {Python: "3.10.1", Workspace: "default", State: "gone"},
	}, "default")
	if want := []resolve.Machine{{Name: "node ", Pythons: []environment.Target{{Python: "3.12.1", Platform: "x86_64 musl"}}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("servingNodes() = %v, want %v", got, want)
	}
}

func TestRefusedExtrasGetNoOtherAdvice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"pyproject.toml": {Data: []byte("[project]\nname = 'shop'\noptional-dependencies.xls = ['xlrd']")},
		"flows.py":       {Data: []byte("import coflux")},
		".venv/lib/python3.12/site-packages/xlrd-2.dist-info/METADATA": {},
	}); err != nil {
		t.Fatal(err)
	}
	p, err := ReadProject(dir, "", 0)
	if err != nil {
		t.Fatal(err)
	}
	p.findPython(t.Context())
	refusal := p.checkExtras()
	if _, notes := p.packageMessages(); refusal == nil || len(notes) > 0 {
		t.Errorf("got %v with the notes %q", refusal, notes)
	}
}
