//go:build e2e

package servers

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// realProgram returns the path of a third-party program that .ci/servers installs. It skips the
// test unless COFLUX_SERVERS is set.
func realProgram(t *testing.T, name string) string {
	t.Helper()
	if os.Getenv("COFLUX_SERVERS") == "" {
		t.Skipf("needs %s; run with .ci/servers", name)
	}
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	// Debian installs servers outside a regular user's PATH.
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	slices.Reverse(dirs)
	for _, dir := range append(dirs, "/usr/sbin") {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path
		}
	}
	t.Fatalf("%s is not installed: run this test with .ci/servers '^%s$'", name, t.Name())
	return ""
}
