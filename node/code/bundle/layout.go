package bundle

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	pyproject "github.com/coflux-mesh/coflux/pyexec/project"
)

// LayoutFile is the generated file of a bundle that holds its Layout.
const LayoutFile = pyproject.LayoutFile

// Layout describes how a project's modules are imported, besides from its directory and src. The
// client derives it, so that a version imports the same way on every release. Paths are
// slash-separated and relative to the project. The coflux package reads it in _code/_layout.py.
type Layout struct {
	// Path lists the additional directories of the module search path.
	Path []string `json:"path,omitempty"`
	// Packages maps packages to their directories, if those have other names.
	Packages map[string]string `json:"packages,omitempty"`
	// Neighbors maps packages of scripts to their modules that are imported without the package name.
	Neighbors map[string][]string `json:"neighbors,omitempty"`
	// Commands maps the names of console scripts to their functions, as in "shop.cli:main".
	Commands map[string]string `json:"commands,omitempty"`
	// LeftOut maps imported modules to their files, if the bundle lacks them. It is only for hints.
	LeftOut map[string]string `json:"leftOut,omitempty"`
	// Annotations is the revision of the rules by which annotations convert arguments. It is 0 for
	// code that was deployed with version 0.5.0 or earlier. See _signatures/_revision.py. From
	// project.Revision on, it also selects the current defaults.
	Annotations int `json:"annotations,omitempty"`
	// Built describes the output of the project's own build, if it has extension modules.
	Built *Built `json:"built,omitempty"`
}

// Built describes the files that the client has compiled or generated for a bundle.
type Built struct {
	Files   []string `json:"files"`
	Targets []string `json:"targets"` // the interpreters and platforms, for messages
	// Inputs is a hash of what they were built from. The next deploy reuses them if it is the same.
	Inputs string `json:"inputs"`
	// Code is a hash of their machine code, which is part of the code hash of cached tasks.
	Code string `json:"code"`
}

// AnnotationsRevision is the Layout.Annotations of new bundles.
const AnnotationsRevision = pyproject.Revision

// AffectsImports reports whether a node that ignores the layout would import differently.
func (l Layout) AffectsImports() bool { return len(l.Path)+len(l.Packages)+len(l.Neighbors) > 0 }

// ParseLayout decodes a LayoutFile. It drops directories outside of the project.
func ParseLayout(text []byte) (l Layout) {
	_ = json.Unmarshal(text, &l) // most bundles have none, and Python reports an invalid one
	l.Path = slices.DeleteFunc(l.Path, func(dir string) bool { return !filepath.IsLocal(dir) })
	return l
}

// SearchPath returns the directories in which Python finds the modules of an unpacked bundle.
func SearchPath(dir string) []string {
	text, _ := os.ReadFile(filepath.Join(dir, LayoutFile))
	return ParseLayout(text).SearchPath(dir)
}

// SearchPath returns the project directory, src if packages are located there, and those of l.Path
// that exist.
func (l Layout) SearchPath(dir string) []string {
	dirs := []string{dir}
	for _, root := range l.roots(dir)[1:] {
		if info, err := os.Stat(filepath.Join(dir, root)); err == nil && info.IsDir() {
			dirs = append(dirs, filepath.Join(dir, root))
		}
	}
	return dirs
}

func (l Layout) roots(dir string) []string {
	if _, err := os.Stat(filepath.Join(dir, "src", "__init__.py")); errors.Is(err, fs.ErrNotExist) {
		return append([]string{".", "src"}, l.Path...)
	}
	return append([]string{"."}, l.Path...)
}

// ModuleFiles returns the paths at which a bundle may have a module, in the order in which Python
// searches them.
func (l Layout) ModuleFiles(module string) []string {
	return l.moduleFiles(module, append([]string{".", "src"}, l.Path...))
}

func (l Layout) moduleFiles(module string, roots []string) (files []string) {
	add := func(root, module string) {
		name := path.Join(root, strings.ReplaceAll(module, ".", "/"))
		files = append(files, path.Join(name, "__init__.py"), name+".py")
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(l.Packages))) {
		if rest, found := strings.CutPrefix(module+".", name+"."); found {
			add(l.Packages[name], rest)
		}
	}
	for _, root := range roots {
		add(root, module)
	}
	return files
}

// Locate returns the file of a module of the project in dir, the directory of a namespace package,
// or "".
func (l Layout) Locate(dir, module string) (location string) {
	for _, file := range l.moduleFiles(module, l.roots(dir)) {
		if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
			return file
		}
		if parent, isInit := strings.CutSuffix(file, "/__init__.py"); isInit && location == "" && pyproject.HasModule(filepath.Join(dir, path.Dir(parent)), path.Base(parent)) {
			location = parent
		}
	}
	return location
}

// ModuleName returns the name under which a project's Python file is imported.
func (l Layout) ModuleName(dir, file string) string {
	_, parts := l.moduleParts(dir, file)
	return strings.Join(parts, ".")
}

// moduleParts returns the innermost directory from which a file can be imported, with a trailing
// slash, and the parts of its name there.
func (l Layout) moduleParts(dir, file string) (prefix string, parts []string) {
	if strings.HasPrefix(file, "src/") && len(Layout{}.roots(dir)) > 1 {
		prefix = "src/"
	}
	parts = splitModulePath(file[len(prefix):])
	try := func(root, pkg string) {
		root = strings.TrimPrefix(root+"/", "./")
		if !strings.HasPrefix(file, root) || len(root) < len(prefix) || pkg == "" && file == root+"__init__.py" {
			return
		}
		shorter := splitModulePath(path.Join(strings.ReplaceAll(pkg, ".", "/"), file[len(root):]))
		if l.Locate(dir, strings.Join(shorter, ".")) == file { // no other file shadows it
			prefix, parts = root, shorter
		}
	}
	for _, root := range l.Path {
		try(root, "")
	}
	for _, name := range slices.Sorted(maps.Keys(l.Packages)) {
		try(l.Packages[name], name)
	}
	return prefix, parts
}

func splitModulePath(file string) []string {
	name := strings.TrimSuffix(file, ".py")
	if path.Base(name) == "__init__" {
		name = path.Dir(name)
	}
	return strings.Split(name, "/")
}
