package resolve

import (
	"io/fs"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// workspace is a uv workspace. A project that belongs to none is the root of its own.
type workspace struct {
	root    pyproject
	members []pyproject // without the root
}

// findWorkspace returns the workspace of a project. uv reports invalid settings of the others in it.
func findWorkspace(p pyproject) (w workspace) {
	w.root, _ = decodePyproject(p.WorkspaceRoot())
	for _, loaded := range w.root.Members() {
		if m, _ := decodePyproject(loaded); m.Project.Name != "" {
			w.members = append(w.members, m)
		}
	}
	slices.SortFunc(w.members, func(a, b pyproject) int { return strings.Compare(a.Dir, b.Dir) })
	return w
}

func (w workspace) all() []pyproject { return append([]pyproject{w.root}, w.members...) }

// deployedWith returns the projects whose dependencies a deployment of p needs, starting with p. A
// root that is not a project itself stands for all members. Any other root needs those whose
// modules it serves.
func (w workspace) deployedWith(p pyproject) []pyproject {
	projects := []pyproject{p}
	for _, m := range w.members {
		if p.Dir == w.root.Dir && (p.Project.Name == "" || isInside(p.Dir, m.Dir) && isServed(m.Dir, p.Tool.Coflux.Modules)) {
			projects = append(projects, m)
		}
	}
	return projects
}

var importsCoflux = regexp.MustCompile(`(?m)^\s*(?:from|import)\s+coflux\b`)

// isServed reports whether a directory has one of the modules or, if none is given, a module that
// imports coflux.
func isServed(dir string, modules []string) (found bool) {
	_ = walk(dir, func(name string, _ fs.FileInfo) error { // packing the code reports read errors
		file := filepath.Join(dir, name)
		stem, isPython := strings.CutSuffix(filepath.ToSlash(file), ".py")
		if isPython && len(modules) == 0 {
			found = importsCoflux.Match(readOptional(file))
		} else if isPython {
			dotted := strings.ReplaceAll(strings.TrimSuffix(stem, "/__init__"), "/", ".")
			found = slices.ContainsFunc(modules, func(m string) bool { return strings.HasSuffix(dotted, "."+m) })
		}
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// localPackages returns the directories and files that the projects depend on, directly or not.
func (w workspace) localPackages(projects []pyproject) (paths []string) {
	for queue := slices.Clone(projects); len(queue) > 0; queue = queue[1:] {
		for _, location := range w.directPaths(queue[0]) {
			if location != projects[0].Dir && !slices.Contains(paths, location) {
				dependency, _ := readPyproject(location) // it may be a wheel
				paths, queue = append(paths, location), append(queue, dependency)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

// pathReference matches the path in "NAME @ PATH", including the spellings of PDM and Hatch.
var pathReference = regexp.MustCompile(`^[^@]*@\s*(?:(?:file:///\$\{PROJECT_ROOT\}/|\$\{PROJECT_ROOT\}/|\{root:uri\}/|file://|file:)([^\s;#]+)|([./][^\s;#]*))`)

// directPaths returns the directories and files that a project lists as dependencies.
func (w workspace) directPaths(p pyproject) (paths []string) {
	required := map[string]bool{}
	for _, line := range p.AllRequirements() {
		required[project.RequirementName(line)] = true
		if match := pathReference.FindStringSubmatch(line); match != nil && project.RequirementName(line) != ownPackage {
			if name, err := url.PathUnescape(match[1] + match[2]); err == nil {
				paths = append(paths, absPath(p.Dir, name))
			}
		}
	}
	addSources := func(dir string, sources map[string]any, all bool) {
		for name, value := range sources {
			for _, source := range project.ListOf[map[string]any](value) {
				if location, ok := source["path"].(string); ok && (all || required[project.Normalize(name)]) && project.Normalize(name) != ownPackage {
					paths = append(paths, absPath(dir, location))
				}
			}
		}
	}
	addSources(p.Dir, p.Tool.Poetry.Dependencies, true)
	addSources(p.Dir, p.Tool.UV.Sources, true)
	addSources(w.root.Dir, w.root.Tool.UV.Sources, p.IsDynamic())
	for _, m := range w.all() {
		if m.Project.Name != "" && (p.IsDynamic() || required[project.Normalize(m.Project.Name)]) {
			paths = append(paths, m.Dir)
		}
	}
	return paths
}
