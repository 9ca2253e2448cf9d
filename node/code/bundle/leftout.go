package bundle

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// maxLeftOutEntries is the size above which a directory that is left out is assumed to hold data.
const maxLeftOutEntries = 100

// LeftOut returns the files that are not in the bundle, but are next to its files or in a small
// directory next to them.
func (b *Bundle) LeftOut() (names []string) {
	packed, dirs := map[string]bool{}, map[string]bool{".": true}
	for _, file := range b.Files {
		packed[file] = true
		for dir := path.Dir(file); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	var visit func(dir string)
	visit = func(dir string) {
		entries, _ := os.ReadDir(filepath.Join(b.dir, filepath.FromSlash(dir))) // what cannot be read is not reported
		isGenerated := func(e os.DirEntry) bool { return e.Name() == "pyvenv.cfg" || e.Name() == "mesh-secret" }
		if !dirs[dir] && (len(entries) > maxLeftOutEntries || slices.ContainsFunc(entries, isGenerated)) {
			return
		}
		for _, e := range entries {
			switch name := path.Join(dir, e.Name()); {
			case packed[name] || dirs[name] || e.Name() == ".git" || e.Name() == "__pycache__":
			case !e.IsDir():
				names = append(names, name)
			case dirs[dir]:
				visit(name)
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		visit(dir)
	}
	return names
}
