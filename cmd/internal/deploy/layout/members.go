package layout

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// requires reports whether a member may depend on another.
func (m member) requires(other member) bool {
	lines := append(m.pyproject.AllRequirements(), m.pyproject.Texts("tool.uv.dev-dependencies")...)
	return m.pyproject.IsDynamic() || slices.ContainsFunc(lines, func(line string) bool {
		return project.RequirementName(line) == project.Normalize(other.name())
	})
}

// usedMembers returns the directories of the members that 'uv run' installs, and of those that the
// served modules need. A root that is not a project itself stands for all.
func (p *Project) usedMembers(files, served []string) map[string]bool {
	used := map[string]bool{}
	var add func(member)
	add = func(m member) {
		used[m.rel] = true
		for _, other := range p.members {
			if !used[other.rel] && m.requires(other) {
				add(other)
			}
		}
	}
	for i, m := range p.members {
		if i == 0 || p.members[0].name() == "" || slices.ContainsFunc(m.sources(), func(s source) bool { return p.hasServedModule(s, files, served) }) {
			add(m)
		}
	}
	return used
}

// RemoveUnusedMetadata removes the files of the members that nothing uses from a result of Metadata.
func (p *Project) RemoveUnusedMetadata(generated map[string]string, files, served []string) {
	used := p.usedMembers(files, served)
	for _, m := range p.members {
		maps.DeleteFunc(generated, func(file, _ string) bool {
			return !used[m.rel] && strings.HasPrefix(file, fileName(m.name())+".dist-info/")
		})
	}
}

var byproductName = regexp.MustCompile(`^\.|^(__pycache__|build|dist|venv|node_modules)$|\.(egg-info|pyc)$`)

// prefersWheel reports whether a member's wheel may have files that its deployed sources lack, such as
// generated modules that Git ignores.
func (p *Project) prefersWheel(m member, s source, files []string) (incomplete bool) {
	if !p.HasWheels || !slices.ContainsFunc(p.members, func(other member) bool { return other.requires(m) }) {
		return false
	}
	files = slices.Sorted(slices.Values(files))
	_ = fs.WalkDir(os.DirFS(p.dir), s.dir, func(file string, e fs.DirEntry, err error) error { // packing reports read errors
		if err != nil || e.IsDir() && byproductName.MatchString(e.Name()) {
			return fs.SkipDir
		}
		_, isDeployed := slices.BinarySearch(files, file)
		if incomplete = e.Type().IsRegular() && !isDeployed && !byproductName.MatchString(e.Name()); incomplete {
			return fs.SkipAll
		}
		return nil
	})
	return incomplete
}
