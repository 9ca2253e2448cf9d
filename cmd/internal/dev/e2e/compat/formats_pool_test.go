//go:build e2e

package compat

import (
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// checkPool checks that the pool of ../testdata/formats/code/farm.toml is still disabled and has
// its first launch, and that a new launcher starts a second one for the run that was waiting.
func (f *format) checkPool() {
	f.T.Helper()
	f.expectOutput(`farm +process +disabled`, "pools")
	f.expectOutput(`farm-1 +finished`, "pools", "launches")
	f.awaitStatuses("completed queued", "--workflow", "farming/harvest")
	f.queryNode.ExpectCLI("", "pools", "enable", "farm")

	settings, err := os.ReadFile(e2e.Testdata("formats", "code", "farm.toml"))
	f.Must(err)
	f.Must(os.WriteFile(filepath.Join(f.Dir, "farm.toml"), settings, 0o600)) // its logs are written beside it
	argv := []string{filepath.Join(e2e.Bin, "coflux"), "--host", f.queryNode.Host(), "pools", "run", "farm.toml"}
	launcher := e2e.Launch(f.T, filepath.Join(f.Dir, "launcher.log"), f.Dir, argv, append([]string{"TMPDIR=" + f.Dir}, f.Env...)...)
	defer launcher.Kill(f.T)
	f.expectResult(f.runs["pooled"], `"harvested after"`)
	f.awaitOutput("pools launches", `farm-2 +finished`)
}
