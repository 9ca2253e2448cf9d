package interpreter

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/sdk"
)

// writeWithDirs writes a file and creates its parent directories.
func writeWithDirs(t *testing.T, file, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// The test covers the states that pip leaves when the other package is installed and uninstalled.
// .ci/install does the same with the real packages.
func TestCollision(t *testing.T) {
	t.Parallel()
	env := filepath.Join(t.TempDir(), "env[1]")
	bin, site := filepath.Join(env, "bin"), filepath.Join(env, "lib", "python3.12", "site-packages")
	python, distInfo := filepath.Join(bin, "python"), filepath.Join(site, "coflux_node-0.1.0.dist-info")
	expect := func(stage, want string) {
		t.Helper()
		if got := repairHint(bin); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", stage, got, want)
		}
	}
	writeWithDirs(t, python, "")
	writeWithDirs(t, filepath.Join(env, "pyvenv.cfg"), "")
	writeWithDirs(t, filepath.Join(site, "coflux-0.12.0.dist-info", "RECORD"), "")
	expect("only the other package", "")

	var record strings.Builder
	for _, name := range sdk.Names() {
		data, _ := sdk.Files.ReadFile(name)
		sum := sha256.Sum256(data)
		fmt.Fprintf(&record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(data))
	}
	writeWithDirs(t, filepath.Join(distInfo, "RECORD"), record.String())
	expect("both, without pip", "\n  uv pip uninstall --python "+python+" coflux\n")
	writeWithDirs(t, filepath.Join(site, "pip", "__init__.py"), "")
	expect("both", "\n  "+python+" -m pip uninstall coflux\n")

	if err := os.RemoveAll(filepath.Join(site, "coflux-0.12.0.dist-info")); err != nil {
		t.Fatal(err)
	}
	expect("the other package was removed", "To repair it:\n  "+bin+"/coflux sdk install --python "+python)
	if err := repairWheel(distInfo); err != nil || !isEmbedded(filepath.Join(site, "coflux")) {
		t.Errorf("the package was not repaired: %v", err)
	}
	expect("repaired", "")

	writeWithDirs(t, filepath.Join(distInfo, "RECORD"), strings.Replace(record.String(), "sha256=", "sha256=x", 1))
	if err := repairWheel(distInfo); !errors.Is(err, errOtherWheel) {
		t.Errorf("a wheel from another build: %v", err)
	}
}
