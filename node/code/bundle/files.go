package bundle

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/git-pkgs/gitignore"
)

// defaultExcludes matches the files and directories that are packed only if Options.Include selects
// them: secrets, and files that each machine generates itself.
var defaultExcludes = []string{".git", ".venv", "__pycache__", "coflux-data", "mesh-secret", "admin-token", "coflux.toml", ".env*", "*.pem", "*.key"}

// selectFiles returns the sorted, slash-separated paths of the project's files and symlinks that
// belong in its bundle.
func selectFiles(dir string, include []string) ([]string, error) {
	all, err := listProjectFiles(dir)
	if err != nil {
		return nil, fmt.Errorf("list the files of %s: %w", dir, err)
	}
	excludedDirs := map[string]bool{} // virtual environments, and node directories, which contain keys
	for _, name := range all {
		if base := path.Base(name); base == "pyvenv.cfg" || base == "mesh-secret" {
			excludedDirs[path.Dir(name)] = true
		}
	}
	all = slices.DeleteFunc(all, func(name string) bool { return isExcluded(name, excludedDirs) })
	for _, pattern := range include {
		matches, err := expandInclude(dir, pattern)
		if err != nil {
			return nil, err
		}
		all = append(all, matches...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func isExcluded(name string, excludedDirs map[string]bool) bool {
	for ; name != "."; name = path.Dir(name) {
		if excludedDirs[name] || slices.ContainsFunc(defaultExcludes, func(pattern string) bool { return doublestar.MatchUnvalidated(pattern, path.Base(name)) }) {
			return true
		}
	}
	return false
}

// expandInclude returns the files that match a pattern, and the files in directories that match it.
func expandInclude(dir, pattern string) ([]string, error) {
	pattern = strings.TrimSuffix(pattern, "/")
	if !doublestar.ValidatePattern(pattern) || !fs.ValidPath(pattern) {
		return nil, fmt.Errorf("include %q is not a valid path pattern within the project: use a form like data/*.csv or models/**", pattern)
	}
	found, err := doublestar.Glob(os.DirFS(dir), "{"+pattern+","+pattern+"/**}", doublestar.WithFilesOnly(), doublestar.WithNoFollow())
	if err == nil && len(found) == 0 {
		err = errors.New("no files match the pattern")
	}
	if err != nil {
		return nil, fmt.Errorf("include %q: %w", pattern, err)
	}
	return found, nil
}

// listProjectFiles lists the project's files with Git. Without Git, or outside a work tree, it
// applies only the .gitignore files.
func listProjectFiles(dir string) ([]string, error) {
	git := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	git.Dir = dir
	out, err := git.Output()
	if err != nil || len(out) == 0 { // the project may be in a directory that another repository ignores
		return walk(dir)
	}
	var all []string
	for name := range bytes.SplitSeq(bytes.TrimSuffix(out, []byte{0}), []byte{0}) {
		name := strings.TrimSuffix(string(name), "/")
		info, err := os.Lstat(filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist) || name == "": // deleted, but not yet committed
		case name == ".": // a submodule that was not fetched
		case err != nil:
			return nil, err
		case info.IsDir(): // a submodule, or another clone
			nested, err := listProjectFiles(filepath.Join(dir, name))
			if err != nil {
				return nil, err
			}
			for _, nestedName := range nested {
				all = append(all, name+"/"+nestedName)
			}
		default:
			all = append(all, name)
		}
	}
	return all, nil
}

func walk(dir string) (all []string, err error) {
	err = gitignore.Walk(dir, func(name string, d fs.DirEntry) error {
		if !d.IsDir() {
			all = append(all, filepath.ToSlash(name))
		}
		return nil
	})
	return all, err
}
