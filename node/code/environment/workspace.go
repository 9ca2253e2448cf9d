package environment

import (
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// workspace is a uv workspace. A project that belongs to none is the root of its own.
type workspace struct {
	root    pyproject
	members []pyproject // without the root
}

// findWorkspace returns the workspace of a project, by the rules of uv.
func findWorkspace(p pyproject) workspace {
	for root := p; ; {
		if root.Tool.UV.Workspace != nil {
			w := workspace{root, readMembers(root)}
			if root.dir == p.dir || slices.ContainsFunc(w.members, func(m pyproject) bool { return m.dir == p.dir }) {
				return w
			}
			break
		}
		if filepath.Dir(root.dir) == root.dir || root.dir != p.dir && root.Project.Name != "" {
			break
		}
		root, _ = readPyproject(filepath.Dir(root.dir)) // it may be unrelated; if not, uv reports the error
	}
	return workspace{root: p}
}

func readMembers(root pyproject) (members []pyproject) {
	glob := func(patterns []string) (dirs []string) {
		for _, pattern := range patterns {
			base, rest := doublestar.SplitPattern(path.Clean(pattern))
			base = absPath(root.dir, base)
			names, _ := doublestar.Glob(os.DirFS(base), rest) // uv reports invalid patterns and members
			for _, name := range names {
				dirs = append(dirs, absPath(base, name))
			}
		}
		slices.Sort(dirs)
		return slices.Compact(dirs)
	}
	excluded := append(glob(root.Tool.UV.Workspace.Exclude), root.dir)
	for _, dir := range glob(root.Tool.UV.Workspace.Members) {
		if m, _ := readPyproject(dir); m.Project.Name != "" && !slices.Contains(excluded, dir) {
			members = append(members, m)
		}
	}
	return members
}

func (w workspace) all() []pyproject { return append([]pyproject{w.root}, w.members...) }

// deployedWith returns the projects whose dependencies a deployment of p needs, starting with p. A
// root that is not a project itself stands for all members. Any other root needs those whose
// modules it serves.
func (w workspace) deployedWith(p pyproject) []pyproject {
	projects := []pyproject{p}
	for _, m := range w.members {
		if p.dir == w.root.dir && (p.Project.Name == "" || isInside(p.dir, m.dir) && isServed(m.dir, listOf[string](p.Tool.Coflux.Modules))) {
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
			if location != projects[0].dir && !slices.Contains(paths, location) {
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
	lines := slices.Clone(p.Project.Dependencies)
	for _, list := range slices.AppendSeq(slices.Collect(maps.Values(p.Project.Extras)), maps.Values(p.Groups)) {
		lines = append(lines, listOf[string](list)...)
	}
	required := map[string]bool{}
	for _, line := range lines {
		required[requirementName(line)] = true
		if match := pathReference.FindStringSubmatch(line); match != nil && requirementName(line) != ownPackage {
			if name, err := url.PathUnescape(match[1] + match[2]); err == nil {
				paths = append(paths, absPath(p.dir, name))
			}
		}
	}
	addSources := func(dir string, sources map[string]any, all bool) {
		for name, value := range sources {
			for _, source := range listOf[map[string]any](value) {
				if location, ok := source["path"].(string); ok && (all || required[normalize(name)]) && normalize(name) != ownPackage {
					paths = append(paths, absPath(dir, location))
				}
			}
		}
	}
	addSources(p.dir, p.Tool.Poetry.Dependencies, true)
	addSources(p.dir, p.Tool.UV.Sources, true)
	addSources(w.root.dir, w.root.Tool.UV.Sources, p.isDynamic())
	for _, m := range w.all() {
		if m.Project.Name != "" && (p.isDynamic() || required[normalize(m.Project.Name)]) {
			paths = append(paths, m.dir)
		}
	}
	return paths
}
