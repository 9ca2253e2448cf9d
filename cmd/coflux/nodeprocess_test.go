package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// TestNodeScripts runs this program under the name coflux-node.
func TestNodeScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: "testdata/node", UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			env.Vars = []string{"PATH=" + os.Getenv("PATH"), "WORK=" + env.WorkDir, "GORACE=atexit_sleep_ms=0", "COFLUX_NODE_NAME=tester"}
			return nil
		},
	})
}

// startNodeProgram runs this binary as coflux-node and waits until it logs that it is up.
func startNodeProgram(t *testing.T, dir string, extraArgs ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := &exec.Cmd{Path: self, Args: append([]string{"coflux-node", "--data-dir", dir, "--http-port", "0", "--peer-port", "0", "--gossip-port", "0"}, extraArgs...),
		Env: append(os.Environ(), "GORACE=atexit_sleep_ms=0"), SysProcAttr: childAttributes(t)}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	up := make(chan bool, 1)
	go func() {
		s := bufio.NewScanner(stderr)
		for s.Scan() {
			if strings.Contains(s.Text(), "node is up") {
				up <- true
			}
		}
		up <- false
	}()
	select {
	case ok := <-up:
		if !ok {
			t.Fatalf("the node exited before it was up: %v", cmd.Wait())
		}
	case <-time.After(30 * time.Second):
		_ = cmd.Process.Kill()
		t.Fatal("the node did not start within 30s")
	}
	return cmd
}

// TestSignalsStopNode stops a node once with each signal. The second process reuses the data
// directory of the first.
func TestSignalsStopNode(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	for _, s := range []os.Signal{syscall.SIGTERM, os.Interrupt} {
		cmd := startNodeProgram(t, dir)
		if err := cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("after %s: %v", s, err)
		}
	}
}

// On its first start, a node does not warn about its own election, and logs the URL of its web UI.
func TestFirstStartOutput(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := &exec.Cmd{Path: self, Args: []string{"coflux-node", "--data-dir", filepath.Join(t.TempDir(), "data"), "--http-port", "0", "--peer-port", "0", "--gossip-port", "0"},
		SysProcAttr: childAttributes(t)}
	out, err := cmd.StdoutPipe()
	if cmd.Stderr = cmd.Stdout; err != nil || cmd.Start() != nil {
		t.Fatal("failed to start the node:", err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	for s := bufio.NewScanner(out); s.Scan(); {
		t.Log(s.Text())
		if strings.Contains(s.Text(), "starting election") {
			t.Error(s.Text())
		}
		if strings.HasPrefix(s.Text(), "This node is running. The web UI is at http://127.0.0.1:") {
			return
		}
	}
	t.Error("the node exited without printing the URL of its web UI")
}

// TestDamagedLogExitStatus truncates the log of a stopped node and checks the exit status on
// restart.
func TestDamagedLogExitStatus(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	cmd := startNodeProgram(t, dir)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(dir, "raft", "log.db")
	if err := os.Truncate(log, 0); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	restarted := &exec.Cmd{Path: self, Args: []string{"coflux-node", "--data-dir", dir, "--http-port", "0", "--peer-port", "0", "--gossip-port", "0"}}
	out, err := restarted.CombinedOutput()
	if code := restarted.ProcessState.ExitCode(); code != 30 {
		t.Errorf("status %d, want 30: %v: %s", code, err, out)
	}
	if !strings.Contains(string(out), fmt.Sprintf("%s is damaged: it is empty", log)) {
		t.Errorf("the output does not name the damaged file: %s", out)
	}
}

// A new node that cannot serve any module exits and reports why. With --reload it waits for a fix
// instead, and a node that is already a mesh member stays up.
func TestModuleImportFailure(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "broken.py"), []byte("import no_such_module\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	// This one fails after the node has stopped waiting for it.
	slow := []byte("import time; time.sleep(6); import no_such_module\n")
	if err := os.WriteFile(filepath.Join(dir, "slow.py"), slow, 0o600); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, module := range []string{"broken", "slow"} {
		node := exec.CommandContext(ctx, self, "--data-dir", filepath.Join(dir, module+"-data"), "--http-port", "0",
			"--peer-port", "0", "--gossip-port", "0", "--path", dir, "--repo", module)
		node.Args[0] = "coflux-node"
		out, _ := node.CombinedOutput()
		want := fmt.Sprintf("module %s cannot be imported: ModuleNotFoundError: No module named 'no_such_module' (%s",
			module, filepath.Join(dir, module+".py, line 1)"))
		if code := node.ProcessState.ExitCode(); code != 1 || !strings.Contains(string(out), want) {
			t.Errorf("status %d: %s", code, out)
		}
	}
	for _, extraArgs := range [][]string{{"--reload"}, nil} {
		member := startNodeProgram(
			t,
			filepath.Join(dir, "new"),
			append(extraArgs, "--path", dir, "--repo", "broken")...)
		if err := member.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := member.Wait(); err != nil {
			t.Errorf("with %q: %v", extraArgs, err)
		}
	}
}
