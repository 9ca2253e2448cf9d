package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// TestBackup takes two backups of a busy mesh, stops it with kill -9, and continues in a new mesh
// restored from the backups.
func TestBackup(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("asset_flows.py", assetsModule)
	for range 3 {
		m.add("--repo", "flows", "--repo", "asset_flows", "--archive-after", "1s")
	}
	m.ready()
	n := m.nodes[0]
	firstBackup, secondBackup := filepath.Join(t.TempDir(), "one.backup"), filepath.Join(t.TempDir(), "two.backup")

	want := map[string]string{} // results by run
	for i := range 6 {
		token := fmt.Sprintf("before%d", i)
		want[m.submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
	}
	assetRun := n.expectCLI("^R", "submit", "asset_flows/pass_assets", "40", `"first"`)
	keyedRun, err := m.submitWithKey(t.Context(), m.nodes, "the key", "single", "keyed", "")
	if err != nil {
		t.Fatal(err)
	}
	want[keyedRun] = `"keyed"`
	await(t, waitTimeout, func() string {
		if m.packedRuns(n) < 8 {
			return "the runs are not packed"
		}
		return ""
	})
	n.expectCLI(`(?s)^Saved .*Runs: \d+, and 8 archived`, "backup", "save", firstBackup)
	blockedRun := m.submitWithRetries(m.nodes[1], 2, "single", "held", "held")
	m.awaitStart("held")
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = m.trySubmit(ctx, m.nodes[i%3], "parent", fmt.Sprintf("load%d", i), "")
		}
	})
	last := m.submit(m.nodes[2], "single", "last", "")
	want[last] = `"last"`
	if got := m.value(m.nodes[2], last); compact(got) != want[last] {
		t.Errorf("%s", got)
	}
	m.nodes[1].expectCLI(`(?s)^Saved .*Based on: \w+ \(one.backup\)`, "backup", "save", secondBackup, "--base", firstBackup)
	cancel()
	load.Wait()
	checkBackupFiles(t, n, firstBackup, secondBackup)
	for _, n := range m.nodes {
		n.hardKill()
	}

	restored := newMesh(t)
	restored.write("asset_flows.py", assetsModule)
	dir := filepath.Join(restored.dir, "n1")
	if o := n.cli("backup", "restore", secondBackup, "--data-dir", dir); o.status == 0 || !strings.Contains(o.stderr, "which was named one.backup: specify that backup too") {
		t.Error(o)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the failed restore left a directory behind")
	}
	n.expectCLI(`^Restored into `, "backup", "restore", firstBackup, secondBackup, "--data-dir", dir) // the state comes from the newer backup
	if o := n.cli("backup", "restore", secondBackup, firstBackup, "--data-dir", dir); o.status == 0 || !strings.Contains(o.stderr, "is not empty") {
		t.Error(o)
	}
	restored.openGate("held")
	for range 3 {
		restored.add("--repo", "flows", "--repo", "asset_flows", "--archive-after", "1s")
	}
	restored.ready()
	restored.nodes[1].expectCLI("^Resumed", "resume") // interrupted work is retried only now
	for _, n := range restored.nodes {
		for run, value := range want {
			if got := compact(restored.value(n, run)); got != value {
				t.Errorf("%s: result of run %s is %s, want %s", n.name, run, got, value)
			}
		}
		restored.checkAssetDownload(n, createdAssets(restored.document(n, assetRun))["first"], "first", 40)
		if got := compact(restored.value(n, blockedRun)); got != `"held"` {
			t.Errorf("the interrupted run returned %s", got)
		}
	}
	if run, err := restored.submitWithKey(t.Context(), restored.nodes, "the key", "single", "keyed", ""); err != nil || run != keyedRun {
		t.Errorf("the idempotency key maps to run %s, want %s: %v", run, keyedRun, err)
	}
	if got := compact(restored.value(restored.nodes[2], restored.submit(restored.nodes[1], "parent", "after", ""))); got != `["after","after.1"]` {
		t.Errorf("%s", got)
	}
}

// checkBackupFiles checks the output of commands for valid and invalid backup files.
func checkBackupFiles(t *testing.T, n *node, firstBackup, secondBackup string) {
	t.Helper()
	n.expectCLI(`(?s)Blobs: \d+, of which \d+ are in the file .*Based on: `, "backup", "inspect", secondBackup)
	if doc := document[struct{ Blobs, Stored, PackedRuns int }](n, "backup", "inspect", firstBackup); doc.PackedRuns != 8 || doc.Blobs != doc.Stored || doc.Blobs < 40 {
		t.Errorf("%+v", doc)
	}
	if doc := document[struct{ Blobs, Stored int }](n, "backup", "inspect", secondBackup); doc.Blobs < 40 || doc.Stored > doc.Blobs/2 {
		t.Errorf("the second backup stores too much: %+v", doc)
	}
	if o := n.cli("backup", "save", firstBackup); o.status == 0 || !strings.Contains(o.stderr, "already exists (use --force") {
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
			if o := n.cli(append([]string{"backup"}, args...)...); o.status == 0 || !strings.Contains(o.stderr, "the backup is corrupt") || strings.Contains(o.stderr, "goroutine") {
				t.Errorf("%s: %s", name, o)
			}
		}
		if o := n.cli("backup", "save", bad+".new", "--base", bad); o.status == 0 || !strings.Contains(o.stderr, "the backup is corrupt") {
			t.Errorf("%s: %s", name, o)
		}
	}
	if o := n.cli("backup", "save", "-"); o.status != 0 || len(o.stdout) < len(original)/2 {
		t.Errorf("to stdout: status %d, %d bytes, %s", o.status, len(o.stdout), o.stderr)
	}
}
