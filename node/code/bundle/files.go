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

// never are the names of files and directories that only Options.Include puts into a bundle: secrets, and what each machine makes itself.
var never = []string{".git", ".venv", "__pycache__", "coflux-data", "mesh-secret", "admin-token", ".env*", "*.pem", "*.key"}

// choose lists the files and links of a project that belong into its bundle, in their order, with slashes.
func choose(dir string, include []string) ([]string, error) {
	all, err := list(dir)
	if err != nil {
		return nil, fmt.Errorf("list the files of %s: %w", dir, err)
	}
	foreign := map[string]bool{} // directories of any name: virtual environments, and those of nodes and of their keys
	for _, name := range all {
		if base := path.Base(name); base == "pyvenv.cfg" || base == "mesh-secret" {
			foreign[path.Dir(name)] = true
		}
	}
	all = slices.DeleteFunc(all, func(name string) bool { return excluded(name, foreign) })
	for _, pattern := range include {
		more, err := included(dir, pattern)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func excluded(name string, foreign map[string]bool) bool {
	for ; name != "."; name = path.Dir(name) {
		if foreign[name] || slices.ContainsFunc(never, func(pattern string) bool { return doublestar.MatchUnvalidated(pattern, path.Base(name)) }) {
			return true
		}
	}
	return false
}

// included are the files that fit a pattern, and those in directories that fit it.
func included(dir, pattern string) ([]string, error) {
	pattern = strings.TrimSuffix(pattern, "/")
	if !doublestar.ValidatePattern(pattern) || !fs.ValidPath(pattern) {
		return nil, fmt.Errorf("include %q is not a pattern of paths in the project: write data/*.csv, or models/**", pattern)
	}
	found, err := doublestar.Glob(os.DirFS(dir), "{"+pattern+","+pattern+"/**}", doublestar.WithFilesOnly(), doublestar.WithNoFollow())
	if err == nil && len(found) == 0 {
		err = errors.New("no file fits it")
	}
	if err != nil {
		return nil, fmt.Errorf("include %q: %w", pattern, err)
	}
	return found, nil
}

// list asks Git. Without Git, or outside of its work trees, .gitignore files decide alone.
func list(dir string) ([]string, error) {
	git := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	git.Dir = dir
	out, err := git.Output()
	if err != nil || len(out) == 0 { // the project may lie in a directory that another repository ignores
		return walk(dir)
	}
	var all []string
	for name := range bytes.SplitSeq(bytes.TrimSuffix(out, []byte{0}), []byte{0}) {
		name := strings.TrimSuffix(string(name), "/")
		info, err := os.Lstat(filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist) || name == "": // deleted, but not yet committed
		case name == ".": // this is a submodule that was not fetched
		case err != nil:
			return nil, err
		case info.IsDir(): // a submodule, or another clone
			below, err := list(filepath.Join(dir, name))
			if err != nil {
				return nil, err
			}
			for _, b := range below {
				all = append(all, name+"/"+b)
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
