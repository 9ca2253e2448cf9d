package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// TestMeshScripts runs the commands that start nodes.
func TestMeshScripts(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	examples, err := filepath.Abs("../../examples")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir: "testdata/mesh",
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, "EXAMPLES="+examples, "GORACE=atexit_sleep_ms=0", "HOME="+env.WorkDir)
			return nil
		},
	})
}

// TestDevRunsUntilInterrupted starts a mesh, follows the printed instructions, and stops it as
// Ctrl-C does.
func TestDevRunsUntilInterrupted(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	source := "from coflux import workflow\n\n@workflow()\ndef add(a, b):\n    print('adding')\n    return a + b\n"
	for name, text := range map[string]string{"flows.py": source, "broken.py": "import no_such_module\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dev, out, errs := clitest.PlainApp()
	exitCode := make(chan int, 1)
	go func() {
		exitCode <- execute(ctx, dev, []string{"dev", "--path", dir, "--repo", "flows", "--repo", "broken"})
	}()
	host := waitForHost(t, exitCode, out, errs)
	if !strings.Contains(out.String(), "n1: module broken failed to load (not served):\n  ModuleNotFoundError: ") {
		t.Errorf("the broken module is not reported: %s", out.String())
	}
	exerciseMesh(t, host)
	cancel()
	if code := <-exitCode; code != 0 {
		t.Errorf("status %d: %s", code, errs.String())
	}
}

// waitForHost waits until dev reports that the mesh is up, and returns the first node's address. If
// the mesh does not start, dev exits on its own.
func waitForHost(t *testing.T, exitCode <-chan int, stdout, stderr *clitest.LockedBuffer) string {
	t.Helper()
	for !strings.Contains(stdout.String(), "Ctrl-C stops them.") {
		select {
		case code := <-exitCode:
			t.Fatalf("exited with status %d: %s%s", code, stdout.String(), stderr.String())
		case <-time.After(10 * time.Millisecond):
		}
	}
	host := regexp.MustCompile(`n1 +http://(127\.0\.0\.1:[0-9]+) `).FindStringSubmatch(stdout.String())
	if host == nil {
		t.Fatalf("no address in %s", stdout.String())
	}
	return host[1]
}

// exerciseMesh runs each read-only command and submits one run.
func exerciseMesh(t *testing.T, host string) {
	t.Helper()
	id := strings.TrimSpace(run(t, host, "submit", "flows/add", "1", "2.5"))
	for _, tt := range []struct{ args, want string }{
		{"runs list", `(?m)^` + id + ` +flows/add .* completed +1$`},
		{"runs result " + id, `^3\.5\n$`},
		{"runs inspect -o json " + id, `"node": "n1"`},
		{"logs " + id, `STDOUT adding\n$`},
		{"manifests inspect", `^flows\n  add\(a, b\)\n$`},
		{"nodes", `(?m)^n1 \* +127\.0\.0\.1:\d+ +leader +alive .* flows`},
		{"doctor --skip modules,disks", `(?m)^ok +backups +not needed`},
		{"queue", `^Queue is empty\.\n$`},
		{"sessions list", `flows/add`},
		{"workspaces list", `(?m)^default +\(None\)$`},
	} {
		if got := run(t, host, strings.Fields(tt.args)...); !regexp.MustCompile(tt.want).MatchString(got) {
			t.Errorf("%s: %q does not match %s", tt.args, got, tt.want)
		}
	}
}

// run runs a command that must succeed and returns its output.
func run(t *testing.T, host string, args ...string) string {
	t.Helper()
	a, out, errs := clitest.PlainApp()
	if code := execute(t.Context(), a, append([]string{"--host", host}, args...)); code != 0 {
		t.Fatalf("%v: status %d: %s", args, code, errs.String())
	}
	return out.String()
}
