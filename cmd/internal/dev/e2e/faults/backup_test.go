//go:build e2e

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestBackup takes two backups of a busy mesh, stops it with kill -9, and continues in a new mesh
// restored from the backups.
func TestBackup(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("asset_flows.py", e2e.AssetsModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "asset_flows", "--archive-after", "1s")
	}
	m.Ready()
	n := m.Nodes[0]
	firstBackup, secondBackup := filepath.Join(t.TempDir(), "one.backup"), filepath.Join(t.TempDir(), "two.backup")

	want := map[string]string{} // results by run
	for i := range 6 {
		token := fmt.Sprintf("before%d", i)
		want[m.Submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
	}
	assetRun := n.ExpectCLI("^R", "submit", "asset_flows/pass_assets", "40", `"first"`)
	keyedRun, err := m.SubmitWithKey(t.Context(), m.Nodes, "the key", "single", "keyed", "")
	if err != nil {
		t.Fatal(err)
	}
	want[keyedRun] = `"keyed"`
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 8 {
			return "the runs are not packed"
		}
		return ""
	})
	n.ExpectCLI(`(?s)^Saved .*Runs: \d+, and 8 archived`, "backup", "save", firstBackup)
	blockedRun := m.SubmitWithRetries(m.Nodes[1], 2, "single", "held", "held")
	m.AwaitStart("held")
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = m.TrySubmit(ctx, m.Nodes[i%3], "parent", fmt.Sprintf("load%d", i), "")
		}
	})
	last := m.Submit(m.Nodes[2], "single", "last", "")
	want[last] = `"last"`
	if got := m.Value(m.Nodes[2], last); e2e.Compact(got) != want[last] {
		t.Errorf("%s", got)
	}
	m.Nodes[1].ExpectCLI(`(?s)^Saved .*Based on: \w+ \(one.backup\)`, "backup", "save", secondBackup, "--base", firstBackup)
	cancel()
	load.Wait()
	checkBackupFiles(t, n, firstBackup, secondBackup)
	for _, n := range m.Nodes {
		n.HardKill()
	}

	restored := e2e.NewMesh(t)
	restored.Write("asset_flows.py", e2e.AssetsModule)
	dir := filepath.Join(restored.Dir, "n1")
	if o := n.CLI("backup", "restore", secondBackup, "--data-dir", dir); o.Status == 0 || !strings.Contains(o.Stderr, "which was named one.backup: specify that backup too") {
		t.Error(o)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the failed restore left a directory behind")
	}
	n.ExpectCLI(`^Restored into `, "backup", "restore", firstBackup, secondBackup, "--data-dir", dir) // the state comes from the newer backup
	if o := n.CLI("backup", "restore", secondBackup, firstBackup, "--data-dir", dir); o.Status == 0 || !strings.Contains(o.Stderr, "is not empty") {
		t.Error(o)
	}
	restored.OpenGate("held")
	for range 3 {
		restored.Add("--repo", "flows", "--repo", "asset_flows", "--archive-after", "1s")
	}
	restored.Ready()
	restored.Nodes[1].ExpectCLI("^Resumed", "resume") // interrupted work is retried only now
	for _, n := range restored.Nodes {
		for run, value := range want {
			if got := e2e.Compact(restored.Value(n, run)); got != value {
				t.Errorf("%s: result of run %s is %s, want %s", n.Name, run, got, value)
			}
		}
		restored.CheckAssetDownload(n, e2e.CreatedAssets(restored.Document(n, assetRun))["first"], "first", 40)
		if got := e2e.Compact(restored.Value(n, blockedRun)); got != `"held"` {
			t.Errorf("the interrupted run returned %s", got)
		}
	}
	if run, err := restored.SubmitWithKey(t.Context(), restored.Nodes, "the key", "single", "keyed", ""); err != nil || run != keyedRun {
		t.Errorf("the idempotency key maps to run %s, want %s: %v", run, keyedRun, err)
	}
	if got := e2e.Compact(restored.Value(restored.Nodes[2], restored.Submit(restored.Nodes[1], "parent", "after", ""))); got != `["after","after.1"]` {
		t.Errorf("%s", got)
	}
}

// checkBackupFiles checks the output of commands for valid and invalid backup files.
func checkBackupFiles(t *testing.T, n *e2e.Node, firstBackup, secondBackup string) {
	t.Helper()
	n.ExpectCLI(`(?s)Blobs: \d+, of which \d+ are in the file .*Based on: `, "backup", "inspect", secondBackup)
	if doc := e2e.Document[struct{ Blobs, Stored, PackedRuns int }](n, "backup", "inspect", firstBackup); doc.PackedRuns != 8 || doc.Blobs != doc.Stored || doc.Blobs < 40 {
		t.Errorf("%+v", doc)
	}
	if doc := e2e.Document[struct{ Blobs, Stored int }](n, "backup", "inspect", secondBackup); doc.Blobs < 40 || doc.Stored > doc.Blobs/2 {
		t.Errorf("the second backup stores too much: %+v", doc)
	}
	if o := n.CLI("backup", "save", firstBackup); o.Status == 0 || !strings.Contains(o.Stderr, "already exists (use --force") {
		t.Error(o)
	}
	original, err := os.ReadFile(firstBackup)
	if err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(t.TempDir(), "bad")
	for name, content := range map[string][]byte{"truncated": original[:len(original)/2], "missing byte": append(append([]byte{}, original[:len(original)/2]...), original[len(original)/2+1:]...)} {
		if err := os.WriteFile(bad, content, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"inspect", bad}, {"restore", bad, "--data-dir", bad + ".dir"}} {
			if o := n.CLI(append([]string{"backup"}, args...)...); o.Status == 0 || !strings.Contains(o.Stderr, "the backup is corrupt") || strings.Contains(o.Stderr, "goroutine") {
				t.Errorf("%s: %s", name, o)
			}
		}
		if o := n.CLI("backup", "save", bad+".new", "--base", bad); o.Status == 0 || !strings.Contains(o.Stderr, "the backup is corrupt") {
			t.Errorf("%s: %s", name, o)
		}
	}
	if o := n.CLI("backup", "save", "-"); o.Status != 0 || len(o.Stdout) < len(original)/2 {
		t.Errorf("to stdout: status %d, %d bytes, %s", o.Status, len(o.Stdout), o.Stderr)
	}
}
