package project

import (
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/bmatcuk/doublestar/v4"
)

// Members returns the members of the uv workspace whose root is p, in the order of their patterns and
// without p. It skips invalid patterns, and treats invalid members as empty, because uv reports both.
func (p Pyproject) Members() (members []Pyproject) {
	seen := append(p.globProjects("tool.uv.workspace.exclude"), filepath.Clean(p.Dir))
	for _, dir := range p.globProjects("tool.uv.workspace.members") {
		if !slices.Contains(seen, dir) {
			member, _ := Load(dir)
			members, seen = append(members, member), append(seen, dir)
		}
	}
	return members
}

// globProjects returns the directories with a pyproject.toml that match the patterns of a setting.
func (p Pyproject) globProjects(key string) (dirs []string) {
	for _, pattern := range p.Texts(key) {
		base, rest := doublestar.SplitPattern(path.Join(pattern, FileName))
		if !filepath.IsAbs(base) {
			base = filepath.Join(p.Dir, base)
		}
		files, _ := doublestar.Glob(os.DirFS(base), rest)
		for _, file := range files {
			dirs = append(dirs, filepath.Join(base, path.Dir(file)))
		}
	}
	return dirs
}

// WorkspaceRoot returns the root of the uv workspace that p belongs to, by the rules of uv. A project
// that belongs to none is the root of its own.
func (p Pyproject) WorkspaceRoot() Pyproject {
	root := p
	for root.Get("tool.uv.workspace") == nil {
		isOtherProject := root.Dir != p.Dir && root.Name() != ""
		if isOtherProject || filepath.Dir(root.Dir) == root.Dir {
			return p
		}
		root, _ = Load(filepath.Dir(root.Dir)) // it may be unrelated; if not, uv reports the error
	}
	if p.Name() != "" && slices.ContainsFunc(root.Members(), func(m Pyproject) bool { return m.Dir == p.Dir }) {
		return root
	}
	return p
}
