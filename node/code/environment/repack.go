package environment

import (
	"archive/zip"
	"errors"
	"os"
	"slices"
	"strings"
)

// removeRepeatedDirectories rewrites a wheel that lists a directory twice. pip and Poetry install such a
// wheel, but uv refuses it. A repeated file is ambiguous, and is left for uv to report.
func removeRepeatedDirectories(wheel string) error {
	archive, err := zip.OpenReader(wheel)
	if err != nil {
		return nil // uv reports it
	}
	defer archive.Close()
	seen := map[string]bool{}
	entries := slices.DeleteFunc(slices.Clone(archive.File), func(f *zip.File) bool {
		isRepeated := seen[f.Name] && strings.HasSuffix(f.Name, "/")
		seen[f.Name] = true
		return isRepeated
	})
	if len(entries) == len(archive.File) {
		return nil
	}
	out, err := os.Create(wheel + ".repacked")
	if err != nil {
		return err
	}
	writer := zip.NewWriter(out)
	for _, f := range entries {
		if !strings.HasSuffix(f.Name, "/") { // an installer creates the directories of the files
			err = errors.Join(err, writer.Copy(f))
		}
	}
	if err := errors.Join(err, writer.Close(), out.Close()); err != nil {
		return err
	}
	return os.Rename(out.Name(), wheel)
}
