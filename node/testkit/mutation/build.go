package mutation

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// build compiles tests with an overlay. The files in the repository are not modified.
type build struct {
	root, dir string
	files     overlay
}

// testBinary returns the test program of a package, and compiles it on first use.
func (b *build) testBinary(t *testing.T, pkg string) string {
	t.Helper()
	program := filepath.Join(b.dir, pkg, "tests")
	if _, err := os.Stat(program); err == nil {
		return program
	}
	b.writeOverlay(t)
	if out, err := b.command(t, "go", "test", "-vet=off", "-tags=e2e", "-c", "-o", program, pkg).CombinedOutput(); err != nil {
		t.Fatalf("cannot compile the tests of %s: %v\n%s", pkg, err, out)
	}
	return program
}

// command returns a command that runs in the root directory. The overlay is in its GOFLAGS, so that
// it also applies to the programs that tests build.
func (b *build) command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = b.root, append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+b.overlayPath())
	return cmd
}

func (b *build) overlayPath() string { return filepath.Join(b.dir, "overlay.json") }

func (b *build) writeOverlay(t *testing.T) {
	t.Helper()
	write := func(path string, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	replace := map[string]string{}
	for path, text := range b.files {
		replace[path] = filepath.Join(b.dir, strconv.Itoa(len(replace))+"-"+filepath.Base(path))
		write(replace[path], []byte(text))
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	write(b.overlayPath(), data)
}
