package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// Plain 'coflux dev' serves the modules of a deploy, even if some define no targets themselves.
func TestDevServesTheProject(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	cmd := exec.Command("coflux", "dev")
	cmd.Dir = t.TempDir()
	for name, text := range map[string]string{
		"src/shop/__init__.py": "",
		"src/shop/flows.py":    "from coflux import workflow\n\n@workflow\ndef add(a, b):\n    return a + b\n",
		"src/shop/views.py":    "import coflux\nfrom shop.flows import add\n",
		"report.py":            "import coflux\n",
		"test_shop.py":         "import coflux\nimport no_such_module\n",
	} {
		file := filepath.Join(cmd.Dir, name)
		_ = os.MkdirAll(filepath.Dir(file), 0o700)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	term := startOnTerminal(t, cmd)
	term.expect(t, "Ctrl-C stops them.")
	output := term.output.String()
	if !strings.Contains(output, " submit shop.flows/add A B") || strings.Contains(output, "test_shop") {
		t.Error(output)
	}
	host := regexp.MustCompile(`127\.0\.0\.1:[0-9]+`).FindString(output)
	id := strings.TrimSpace(run(t, host, "submit", "shop.flows/add", "1", "2"))
	if got := run(t, host, "runs", "result", id); got != "3\n" {
		t.Errorf("got %q", got)
	}
}

// The nodes of a killed 'coflux dev' exit, and so do their tasks.
func TestKilledDevLeavesNoProcess(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	const module = "import os, time\nfrom coflux import workflow\n\n@workflow\ndef sleep():\n    print('pid', os.getpid(), 'sleeps', flush=True)\n    time.sleep(600)\n"
	if err := os.WriteFile(filepath.Join(dir, "flows.py"), []byte(module), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("env", "TMPDIR="+dir, "coflux", "dev", "--nodes", "2", "--run", "flows/sleep")
	cmd.Dir = dir
	term := startOnTerminal(t, cmd)
	term.expect(t, " sleeps")
	pids := regexp.MustCompile(`pid ([0-9]+)`).FindAllStringSubmatch(term.output.String(), -1)
	if err := cmd.Process.Kill(); err != nil || len(pids) < 3 {
		t.Fatal(err, term.output.String())
	}
	deadline := time.Now().Add(2 * time.Minute)
	for _, pid := range pids {
		for isRunning(pid[1]) {
			if time.Now().After(deadline) {
				t.Fatalf("process %s is still running:\n%s", pid[1], term.output.String())
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid string) bool {
	arguments, _ := os.ReadFile("/proc/" + pid + "/cmdline") // it fails once the process is reaped
	return len(arguments) > 0
}

// 'coflux dev' fills its cache once, and replaces an entry that is damaged.
func TestDevCachesThePackage(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	const module = "from coflux import workflow\n\n@workflow\ndef answer():\n    return 42\n"
	if err := os.WriteFile(filepath.Join(dir, "flows.py"), []byte(module), 0o600); err != nil {
		t.Fatal(err)
	}
	cache := t.TempDir()
	runDev := func() (entry string, info os.FileInfo) {
		t.Helper()
		cmd := exec.Command("env", "XDG_CACHE_HOME="+cache, "coflux", "dev", "--run", "flows/answer")
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "Result: 42") {
			t.Fatalf("%v: %s", err, out)
		}
		entries, _ := filepath.Glob(filepath.Join(cache, "coflux", "*"))
		if len(entries) != 1 {
			t.Fatalf("the cache has %v, want one entry", entries)
		}
		info, err := os.Stat(entries[0])
		if err != nil {
			t.Fatal(err)
		}
		return entries[0], info
	}
	entry, first := runDev()
	if _, second := runDev(); !os.SameFile(first, second) {
		t.Error("the second run has written the entry again")
	}
	if err := os.Truncate(entry, 100); err != nil {
		t.Fatal(err)
	}
	if _, third := runDev(); third.Size() <= 100 {
		t.Error("the damaged entry remains")
	}
}
