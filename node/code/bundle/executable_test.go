package bundle

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestExecutableBit(t *testing.T) {
	repository := project(t, map[string]string{
		"app/by mode": "#!/bin/sh\r\n", "app/bin/by git": "\x7fELF", "app/lf.sh": "#!/bin/sh\necho '\r\n'", "app/crlf.sh": "#!/bin/sh\r\n", "app/text": "a\r\n#!",
	})
	dir := filepath.Join(repository, "app")
	if err := os.Chmod(filepath.Join(dir, "by mode"), 0o755); err != nil {
		t.Fatal(err)
	}
	expect := func(goos, executables string) {
		t.Helper()
		b := packOn(t, goos, dir, Options{})
		if got := executablesIn(t, b); got != executables {
			t.Errorf("%s: got the executables %s, want %s", goos, got, executables)
		}
	}
	expect("windows", "by mode,crlf.sh,lf.sh")
	git(t, repository, "init")
	git(t, repository, "add", ".")
	git(t, repository, "update-index", "--chmod=+x", "app/bin/by git")
	expect("windows", "bin/by git,by mode,crlf.sh,lf.sh")
	expect("linux", "by mode")
	expect("darwin", "by mode")
}

func packOn(t *testing.T, goos, dir string, o Options) *Bundle {
	t.Helper()
	b, err := Select(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	b.goos = goos
	if err := b.Pack(nil); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestUnpackedBundleKeepsItsModesOnWindows(t *testing.T) {
	dir := project(t, map[string]string{"bin/tool": "\x7fELF", "sourced.sh": "#!/bin/sh\n"})
	if err := errors.Join(os.Chmod(filepath.Join(dir, "bin/tool"), 0o755), os.Symlink("bin/tool", filepath.Join(dir, "link"))); err != nil {
		t.Fatal(err)
	}
	original := packOn(t, "linux", dir, Options{})
	copied, modes := filepath.Join(t.TempDir(), "code"), Modes{}
	if err := UnpackWithModes(bytes.NewReader(original.Content), copied, modes); err != nil {
		t.Fatal(err)
	}
	if again := packOn(t, "windows", copied, Options{Modes: modes}); again.Key != original.Key {
		t.Errorf("the bundle has changed, and has the executables %s", executablesIn(t, again))
	}
	if err := os.Chmod(filepath.Join(copied, "sourced.sh"), 0o755); err != nil {
		t.Fatal(err)
	}
	if got := executablesIn(t, packOn(t, "linux", copied, Options{Modes: modes})); got != "bin/tool,sourced.sh" {
		t.Errorf("got the executables %s after a chmod on Linux", got)
	}
}

func TestScriptsFromWindowsRunOnTheNodes(t *testing.T) {
	const script = "#!/bin/sh\r\nif true; then\r\n  echo ok\r\nfi\r\n"
	dir := project(t, map[string]string{
		"crlf.sh": script, "bom.sh": "\ufeff" + script, "text": "\ufeffa\r\n", "app.pyz": "#!/bin/sh\r\nPK\x00\r\n",
	})
	unpacked := filepath.Join(t.TempDir(), "code")
	if err := Unpack(bytes.NewReader(packOn(t, "windows", dir, Options{}).Content), unpacked); err != nil {
		t.Fatal(err)
	}
	const runnable = "#!/bin/sh\nif true; then\n  echo ok\nfi\n"
	for name, want := range map[string]string{
		"crlf.sh": runnable, "bom.sh": runnable, "text": "\ufeffa\r\n", "app.pyz": "#!/bin/sh\nPK\x00\r\n",
	} {
		if got, err := os.ReadFile(filepath.Join(unpacked, name)); string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
		}
	}
}

func executablesIn(t *testing.T, b *Bundle) string {
	t.Helper()
	content, err := zstd.NewReader(bytes.NewReader(b.Content))
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	var names []string
	archive := tar.NewReader(content)
	for range b.Files {
		header, err := archive.Next()
		if err != nil {
			t.Fatal(err)
		}
		if header.Mode == 0o755 {
			names = append(names, header.Name)
		}
	}
	return strings.Join(names, ",")
}
