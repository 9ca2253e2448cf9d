package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// assetsModule is a module that creates assets and passes them between tasks.
const assetsModule = `
from pathlib import Path

import coflux as cf


@cf.task()
def make(n, name):
    for i in range(n):
        path = Path(f"out/d{i % 7}/f{i}.txt")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{name} {i}\n")
    return cf.asset(at="out", name=name)


@cf.task()
def repackage(asset):
    restored = asset["d0/f0.txt"].restore(at="restored")
    return cf.asset({"all": asset, "one.txt": restored, "two.txt": asset["d1/f1.txt"]}, name="again")


@cf.task()
def read(asset):
    cf.log_info("reading {asset}", asset=asset)
    files = asset.restore(at="output")
    return {path: file.read_text() for path, file in files.items()}


@cf.workflow()
def pass_assets(n, name):
    first = make(n, name)
    second = repackage(first)
    return {"first": first, "second": second, "contents": read(second)}


@cf.workflow()
def single(text):
    Path("a b.json").write_text(text)
    return cf.asset("a b.json")


@cf.workflow()
def load_by_id(asset_id):
    return cf.Asset(asset_id, cf.AssetMetadata(None, 0, 0)).entries


@cf.workflow()
def persist_raw_key(key):
    from coflux import _context
    return _context.current().request("persist_asset", {"paths": [], "entries": {"x": [key, 1, {}]}})
`

// createdAssets returns the assets that a run's executions created, by name.
func createdAssets(run *client.Run) map[string]string {
	assets := map[string]string{}
	for _, s := range run.Steps {
		for _, x := range s.Executions {
			for id, a := range x.Assets {
				if a.Name != nil {
					assets[*a.Name] = id
				}
			}
		}
	}
	return assets
}

// TestAssets creates multi-file assets, passes them between nodes and splits them. It reads and
// downloads them through any node after the node that created them is gone, after their run is
// packed, and after the whole mesh has restarted.
func TestAssets(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("asset_flows.py", assetsModule)
	for range 3 {
		m.add("--repo", "asset_flows", "--archive-after", "1s")
	}
	m.ready()
	n := m.nodes[0]
	const files = 60
	o := n.cli("submit", "asset_flows/pass_assets", fmt.Sprint(files), `"first"`, "-o", "json")
	if o.status != 0 {
		t.Fatal(o)
	}
	run := decode[client.Run](t, o.stdout)
	id := strings.Split(slices.Sorted(maps.Keys(run.Steps))[0], ":")[0]
	if o := n.cli("runs", "result", id); !strings.Contains(o.stdout, "first 59") || strings.Count(o.stdout, "all/d") != files {
		t.Errorf("some files are missing: %s", o)
	}
	assets := createdAssets(&run)
	doc := document[client.Asset](m.nodes[1], "assets", "inspect", assets["again"])
	if len(doc.Entries) != files+2 || doc.Entries["one.txt"].BlobKey != doc.Entries["all/d0/f0.txt"].BlobKey ||
		doc.Entries["two.txt"].BlobKey != doc.Entries["all/d1/f1.txt"].BlobKey || doc.Entries["one.txt"].Metadata["type"] != "text/plain" {
		t.Errorf("%+v", doc)
	}
	n.expectCLI(`Name: again\nMatched 2 of 62 entries.\nPath +Size +Type +Blob key\none.txt +8 bytes +text/plain`, "assets", "inspect", assets["again"], "--match", "*")
	n.expectCLI(`reading \{"asset": "\w+", "name": "again", "files": 62, `, "logs", id)

	m.nodes[1].hardKill()
	m.checkAssetDownload(m.nodes[2], assets["first"], "first", files)
	m.nodes[1].start()
	m.ready()
	await(t, waitTimeout, func() string {
		if m.packedRuns(n) != 1 {
			return "the run is not packed"
		}
		return ""
	})
	for _, n := range m.nodes {
		n.gracefulStop()
	}
	for _, n := range m.nodes {
		n.start()
	}
	m.ready()
	m.checkAssetDownload(m.nodes[1], assets["first"], "first", files)
	m.checkAssetEdgeCases(n, doc.Entries["one.txt"].BlobKey)
}

// checkAssetEdgeCases checks single-file, empty and missing assets.
func (m *mesh) checkAssetEdgeCases(n *node, key string) {
	t := m.t
	for _, text := range []string{"one", "two", "one"} {
		run := n.expectCLI(`^R`, "submit", "asset_flows/single", fmt.Sprintf("%q", text))
		n.expectCLI(`^\{"asset": "\w+", "name": null, "files": 1, "bytes": 3\}\n$`, "runs", "result", run)
	}
	o := n.cli("submit", "asset_flows/load_by_id", `"Anothing"`)
	if o.status == 0 || !strings.Contains(o.stdout+o.stderr, "get_asset_error: not_found: asset Anothing does not exist") {
		t.Error(o)
	}
	if o := n.cli("submit", "asset_flows/persist_raw_key", `"`+key+`"`); o.status != 0 {
		t.Error(o) // the blob exists
	}
	if o := n.cli("submit", "asset_flows/persist_raw_key", `"`+strings.Repeat("0", 64)+`"`); o.status == 0 || !strings.Contains(o.stdout+o.stderr, "blob not found") {
		t.Error(o)
	}
	for _, args := range [][]string{{"inspect", "Anothing"}, {"download", "Anothing"}, {"inspect", ".."}} {
		if o := n.cli(append([]string{"assets"}, args...)...); o.status == 0 || !strings.Contains(o.stderr, "asset '"+args[1]+"' not found") {
			t.Error(o)
		}
	}
}

// checkAssetDownload downloads an asset created by make into a directory, twice.
func (m *mesh) checkAssetDownload(n *node, id, name string, files int) {
	t := m.t
	t.Helper()
	dir := filepath.Join(t.TempDir(), "new", "dir")
	n.expectCLI(fmt.Sprintf(`(?s)^Downloading %d files \(\d+ bytes\)\.\.\.\n  d0/f0.txt \(8 bytes\)\n.*\nDownload complete\.`, files), "assets", "download", id, "--to", dir)
	for i := range files {
		text, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("d%d/f%d.txt", i%7, i)))
		if err != nil || string(text) != fmt.Sprintf("%s %d\n", name, i) {
			t.Errorf("file %d: %q %v", i, text, err)
		}
	}
	if o := n.cli("assets", "download", id, "--to", dir, "--match", "d0/*"); o.status == 0 || !strings.Contains(o.stderr, "file already exists at path: d0/f0.txt (use --force to overwrite)") {
		t.Error(o)
	}
	if err := os.WriteFile(filepath.Join(dir, "d0/f0.txt"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := n.cli("assets", "download", id, "--to", dir, "--match", "d0/*", "--force", "-o", "json")
	var reply struct{ Files []string }
	if err := json.Unmarshal([]byte(o.stdout), &reply); err != nil || o.status != 0 || len(reply.Files) != (files+6)/7 {
		t.Errorf("%v\n%s", err, o)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "d0/f0.txt")); err != nil || string(text) != name+" 0\n" {
		t.Errorf("%q %v", text, err)
	}
	n.expectCLI(`^Nothing to download`, "assets", "download", id, "--match", "nothing*")
}
