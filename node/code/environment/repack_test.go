package environment

import (
	"archive/zip"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemoveRepeatedDirectories(t *testing.T) {
	t.Parallel()
	for entries, want := range map[string]string{"a/ a/x a/ a/y": "a/x a/y", "a/ a/x a/x": "a/ a/x a/x"} {
		wheel := filepath.Join(t.TempDir(), "a.whl")
		out, err := os.Create(wheel)
		if err != nil {
			t.Fatal(err)
		}
		writer := zip.NewWriter(out)
		for name := range strings.FieldsSeq(entries) {
			_, createErr := writer.Create(name)
			err = errors.Join(err, createErr)
		}
		if err := errors.Join(err, writer.Close(), out.Close(), removeRepeatedDirectories(wheel)); err != nil {
			t.Fatal(err)
		}
		archive, err := zip.OpenReader(wheel)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, f := range archive.File {
			names = append(names, f.Name)
		}
		archive.Close()
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %s, want %s", entries, got, want)
		}
	}
}
