// Package sandbox keeps the tests that need root away from the machine's network, mounts and system
// files. The script .ci/sandbox does the work.
package sandbox

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Needed reports whether the process runs as root, and has not entered the sandbox.
func Needed() bool { return os.Geteuid() == 0 && os.Getenv("COFLUX_SANDBOX") != "offline" }

// unavailable explains why the process is not in the sandbox.
var unavailable = "TestMain does not call sandbox.Enter"

// Enter restarts the test program in the sandbox if it runs as root. Call it from TestMain. It
// returns if there is nothing to do, or if this machine cannot create the sandbox.
func Enter() {
	if !Needed() {
		return
	}
	script := findScript()
	if out, err := exec.Command(script, "true").CombinedOutput(); err != nil {
		unavailable = fmt.Sprintf("%v: %s", err, out)
		return
	}
	log.Fatal(syscall.Exec(script, append([]string{script}, os.Args...), os.Environ()))
}

// RequireRoot skips the test unless it runs as root in the sandbox.
func RequireRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if Needed() {
		t.Skip("needs the sandbox:", unavailable)
	}
}

// findScript returns the path of .ci/sandbox in the repository of the working directory.
func findScript() string {
	dir, _ := os.Getwd()
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return filepath.Join(dir, ".ci", "sandbox")
}
