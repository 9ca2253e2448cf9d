//go:build e2e

package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestAssets creates multi-file assets, passes them between nodes and splits them. It reads and
// downloads them through any node after the node that created them is gone, after their run is
// packed, and after the whole mesh has restarted.
func TestAssets(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("asset_flows.py", e2e.AssetsModule)
	for range 3 {
		m.Add("--repo", "asset_flows", "--archive-after", "1s")
	}
	m.Ready()
	n := m.Nodes[0]
	const files = 60
	o := n.CLI("submit", "asset_flows/pass_assets", fmt.Sprint(files), `"first"`, "-o", "json")
	if o.Status != 0 {
		t.Fatal(o)
	}
	run := e2e.Decode[client.Run](t, o.Stdout)
	id := strings.Split(slices.Sorted(maps.Keys(run.Steps))[0], ":")[0]
	if o := n.CLI("runs", "result", id); !strings.Contains(o.Stdout, "first 59") || strings.Count(o.Stdout, "all/d") != files {
		t.Errorf("some files are missing: %s", o)
	}
	assets := e2e.CreatedAssets(&run)
	doc := e2e.Document[client.Asset](m.Nodes[1], "assets", "inspect", assets["again"])
	if len(doc.Entries) != files+2 || doc.Entries["one.txt"].BlobKey != doc.Entries["all/d0/f0.txt"].BlobKey ||
		doc.Entries["two.txt"].BlobKey != doc.Entries["all/d1/f1.txt"].BlobKey || doc.Entries["one.txt"].Metadata["type"] != "text/plain" {
		t.Errorf("%+v", doc)
	}
	n.ExpectCLI(`Name: again\nMatched 2 of 62 entries.\nPath +Size +Type +Blob key\none.txt +8 bytes +text/plain`, "assets", "inspect", assets["again"], "--match", "*")
	n.ExpectCLI(`reading \{"asset": "\w+", "name": "again", "files": 62, `, "logs", id)

	m.Nodes[1].HardKill()
	m.CheckAssetDownload(m.Nodes[2], assets["first"], "first", files)
	m.Nodes[1].Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) != 1 {
			return "the run is not packed"
		}
		return ""
	})
	for _, n := range m.Nodes {
		n.GracefulStop()
	}
	for _, n := range m.Nodes {
		n.Start()
	}
	m.Ready()
	m.CheckAssetDownload(m.Nodes[1], assets["first"], "first", files)
	checkAssetEdgeCases(m, n, doc.Entries["one.txt"].BlobKey)
}

// checkAssetEdgeCases checks single-file, empty and missing assets.
func checkAssetEdgeCases(m *e2e.Mesh, n *e2e.Node, key string) {
	t := m.T
	for _, text := range []string{"one", "two", "one"} {
		run := n.ExpectCLI(`^R`, "submit", "asset_flows/single", fmt.Sprintf("%q", text))
		n.ExpectCLI(`^\{"asset": "\w+", "name": null, "files": 1, "bytes": 3\}\n$`, "runs", "result", run)
	}
	o := n.CLI("submit", "asset_flows/load_by_id", `"Anothing"`)
	if o.Status == 0 || !strings.Contains(o.Stdout+o.Stderr, "get_asset_error: not_found: asset Anothing does not exist") {
		t.Error(o)
	}
	if o := n.CLI("submit", "asset_flows/persist_raw_key", `"`+key+`"`); o.Status != 0 {
		t.Error(o) // the blob exists
	}
	if o := n.CLI("submit", "asset_flows/persist_raw_key", `"`+strings.Repeat("0", 64)+`"`); o.Status == 0 || !strings.Contains(o.Stdout+o.Stderr, "blob not found") {
		t.Error(o)
	}
	for _, args := range [][]string{{"inspect", "Anothing"}, {"download", "Anothing"}, {"inspect", ".."}} {
		if o := n.CLI(append([]string{"assets"}, args...)...); o.Status == 0 || !strings.Contains(o.Stderr, "asset '"+args[1]+"' not found") {
			t.Error(o)
		}
	}
}
