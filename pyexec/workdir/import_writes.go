package workdir

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// FileStamps holds the size and modification time of the files in a directory, by relative path.
type FileStamps map[string][2]int64

// ReadStamps lists the files under root, except Python's bytecode.
func ReadStamps(root string) FileStamps {
	stamps := FileStamps{}
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error { // what cannot be read is not reported
		if err == nil && e.Name() == "__pycache__" && e.IsDir() {
			return filepath.SkipDir
		}
		if err == nil && !e.IsDir() {
			if info, err := e.Info(); err == nil {
				name, _ := filepath.Rel(root, path) // path is inside root
				stamps[strings.ToValidUTF8(name, "\uFFFD")] = [2]int64{info.Size(), info.ModTime().UnixNano()}
			}
		}
		return nil
	})
	return stamps
}

// ImportWritesWarning names the files that an import has created or changed in the directory of
// deployed code. It returns "" if there are none.
func ImportWritesWarning(before, after FileStamps) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(name string) bool { return before[name] == after[name] })
	if len(names) == 0 {
		return ""
	}
	return "the import wrote " + ListFiles(names) + " beside the deployed code. Each node has its own copy, and the next deploy drops it. " +
		"If the code creates a file that it does not find, such as a key, use a secret, or deploy your copy with include in [tool.coflux]. Otherwise, write to a directory outside of the project"
}
