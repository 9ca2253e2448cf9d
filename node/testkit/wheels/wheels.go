// Package wheels writes small Python packages for tests.
package wheels

import (
	"archive/zip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Write writes a wheel with one file in addition to the standard metadata.
func Write(t *testing.T, dir, name, version, tags, file string, content []byte) {
	t.Helper()
	out, err := os.Create(filepath.Join(dir, name+"-"+version+"-"+tags+".whl"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	zw := zip.NewWriter(out)
	distInfo := name + "-" + version + ".dist-info/"
	python, rest, _ := strings.Cut(tags, "-")
	for _, f := range []struct{ name, content string }{
		{file, string(content)},
		{distInfo + "METADATA", fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", name, version)},
		{distInfo + "WHEEL", fmt.Sprintf("Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: %s-%s\n", python, rest)},
		{distInfo + "RECORD", file + ",,\n" + distInfo + "METADATA,,\n" + distInfo + "WHEEL,,\n" + distInfo + "RECORD,,\n"},
	} {
		w, err := zw.Create(f.name)
		if err == nil {
			_, err = w.Write([]byte(f.content))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := zw.Close(); err != nil {
		t.Fatal(err)
	}
}
