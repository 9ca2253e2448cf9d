// Package layout derives how a project's own code is imported under 'uv run' or as a script: its
// source directories, the neighbors of its scripts, and its package metadata. The project is never
// installed on a node. The result travels with its code instead, as generated files.
package layout

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// Project is a directory with the declarations of its Python packages.
type Project struct {
	// HasWheels means that the members on which others depend are also installed, from wheels.
	HasWheels bool
	// IsBuilt means that the output of the project's own build is deployed next to its sources.
	IsBuilt bool

	listed  []string // the only modules to serve, or nil
	dir     string
	members []member // the project itself, followed by the members of its uv workspace
}

// member is a directory that a build backend may turn into a distribution.
type member struct {
	dir, rel  string // rel is slash-separated, and relative to the project
	pyproject project.Pyproject
	setup     string // the text of setup.cfg and setup.py, if they are for setuptools
}

// Read reads the declarations in dir. It ignores invalid ones, which the project's own tool reports.
func Read(dir string) *Project {
	root, _ := project.Load(dir)
	p := &Project{dir: dir, listed: root.Texts("tool.coflux.modules"), members: []member{newMember(root, ".")}}
	for _, declared := range root.Members() {
		rel, _ := filepath.Rel(dir, declared.Dir)
		m := newMember(declared, filepath.ToSlash(rel))
		if filepath.IsLocal(rel) && !m.needsBuild() {
			p.members = append(p.members, m)
		}
	}
	return p
}

var (
	usesSetuptools = regexp.MustCompile(
		`(?m)^\s*(from|import)\s+(setuptools|distutils|skbuild)\b|^\[(options|metadata)\]`,
	)
	installsItself   = regexp.MustCompile(`(?m)^\s*((-e|--editable)[\s=]*)?\./?(\[.*\])?\s*$|\bpath\s*=\s*"\./?"`)
	extensions       = regexp.MustCompile(`ext_modules|cffi_modules|rust_extensions|cmdclass|skbuild`)
	extensionModules = regexp.MustCompile(`\b(ext_modules|cffi_modules|rust_extensions)\b`)
	compilingBackend = regexp.MustCompile(`^(maturin|mesonpy|scikit_build_core)`)
	pureBackend      = regexp.MustCompile(`^($|setuptools\.|hatchling\.|poetry\.|pdm\.|flit(_core|_scm)?\b|uv_build$)`)
)

func newMember(declared project.Pyproject, rel string) member {
	m := member{dir: declared.Dir, rel: rel, pyproject: declared}
	for _, name := range []string{"setup.cfg", "setup.py"} {
		if text := m.read(name); usesSetuptools.MatchString(text) {
			m.setup += text + "\n"
		}
	}
	return m
}

// read returns the text of a file, or "".
func (m member) read(name string) string {
	raw, _ := os.ReadFile(filepath.Join(m.dir, name))
	return decode.Value(decode.TextOrRaw(raw))
}

func (m member) has(name string) bool {
	_, err := os.Stat(filepath.Join(m.dir, name))
	return err == nil
}

func (m member) name() string {
	return cmp.Or(m.pyproject.Name(), m.pyproject.Text("tool.poetry.name"))
}

// isPackage reports whether the project's tool installs the member itself.
func (m member) isPackage() bool {
	for _, key := range []string{"tool.uv.package", "tool.poetry.package-mode", "tool.pdm.distribution"} {
		if choice, isSet := m.pyproject.Get(key).(bool); isSet {
			return choice
		}
	}
	return m.setup != "" || m.name() != "" && (m.pyproject.Get("build-system") != nil || m.pyproject.Get("tool.poetry") != nil ||
		installsItself.MatchString(m.read("requirements.txt")+"\n"+m.read("Pipfile")))
}

// needsBuild reports whether the build may compile or generate code. The sources of such a member
// must not shadow its wheel.
func (m member) needsBuild() bool {
	t := m.pyproject
	for _, key := range []string{"tool.hatch.build.hooks", "tool.hatch.build.targets.wheel.hooks"} {
		for hook := range t.Sub(key) {
			if hook != "vcs" && hook != "version" {
				return true
			}
		}
	}
	keys := []string{"tool.setuptools.ext-modules", "tool.setuptools.cmdclass", "tool.setuptools-rust", "tool.poetry.build", "tool.pdm.build.custom-hook", "tool.hatch.build.targets.wheel.force-include"}
	return !pureBackend.MatchString(t.Text("build-system.build-backend")) || extensions.MatchString(m.setup) || m.has("pdm_build.py") ||
		slices.ContainsFunc(keys, func(key string) bool { return t.Get(key) != nil })
}

var nativeSource = regexp.MustCompile(`\.(c|cc|cpp|cxx|pyx|rs|f|f90|F90|zig)$`)

// Compiles reports whether the project's own build compiles modules. files are those that are deployed.
func (p *Project) Compiles(files []string) bool {
	m := p.members[0]
	if !m.isPackage() {
		return false
	}
	isDeclared := extensionModules.MatchString(m.setup) || m.pyproject.Get("tool.setuptools.ext-modules") != nil ||
		compilingBackend.MatchString(m.pyproject.Text("build-system.build-backend"))
	return isDeclared || (m.needsBuild() && slices.ContainsFunc(files, nativeSource.MatchString))
}

// buildCommand matches a command of setuptools that a project replaces, and that every build runs.
var buildCommand = regexp.MustCompile(`(?s)\bcmdclass\b.*(["']build(_py)?["']\s*[:\]]|[(,\s]build(_py)?\s*=)`)

// HasBuildHook reports whether the project's build runs a hook, which may generate files such as
// translations.
func (p *Project) HasBuildHook() bool {
	m := p.members[0]
	if !m.isPackage() {
		return false
	}
	tool := m.pyproject.Sub("tool")
	for _, hooks := range []project.Table{tool.Sub("hatch.build.hooks"), tool.Sub("hatch.build.targets.wheel.hooks")} {
		for name, hook := range hooks {
			if name != "vcs" && name != "version" && project.AsTable(hook).Get("enable-by-default") != false {
				return true
			}
		}
	}
	scripts := []string{
		"poetry.build", "poetry.build.script", "pdm.build.custom-hook",
		"setuptools.cmdclass.build", "setuptools.cmdclass.build_py",
	}
	hasScript := slices.ContainsFunc(scripts, func(key string) bool { return tool.Text(key) != "" })
	return hasScript || m.has("pdm_build.py") || buildCommand.MatchString(m.setup)
}

// source is a directory of top-level modules or, if pkg is set, the directory of that package.
type source struct{ dir, pkg string }

var (
	packageDirOption = regexp.MustCompile(`package_dir\s*=\s*\{([^}]*)\}|(?m)^package_dir[ \t]*=(.*(?:\n[ \t]+.*)*)`)
	packageDirItem   = regexp.MustCompile(`["']?([\w.]*)["']?[ \t]*[:=][ \t]*["']?([\w./-]*)`)
)

// sources returns the source directories of the member, relative to the project.
func (m member) sources() (all []source) {
	add := func(dir, pkg string) {
		if parent, found := strings.CutSuffix("./"+path.Clean(dir), "/"+strings.ReplaceAll(pkg, ".", "/")); found {
			dir, pkg = parent, ""
		}
		if rel := path.Join(m.rel, dir); fs.ValidPath(rel) && m.has(dir) {
			all = append(all, source{rel, pkg})
		}
	}
	tool := m.pyproject.Sub("tool")
	for _, key := range []string{"setuptools.packages.find.where", "pdm.build.package-dir", "uv.build-backend.module-root", "maturin.python-source"} {
		for _, dir := range tool.Texts(key) {
			add(dir, "")
		}
	}
	for pkg, dir := range tool.Sub("setuptools.package-dir").Pairs() {
		add(dir, pkg)
	}
	if option := packageDirOption.FindStringSubmatch(m.setup); option != nil {
		for _, item := range packageDirItem.FindAllStringSubmatch(option[1]+option[2], -1) {
			add(item[2], item[1])
		}
	}
	for _, hatch := range []project.Table{tool.Sub("hatch.build.targets.wheel"), tool.Sub("hatch.build")} {
		for _, dir := range slices.Concat(hatch.Texts("dev-mode-dirs"), hatch.Texts("sources")) {
			add(dir, "")
		}
		for dir, pkg := range hatch.Sub("sources").Pairs() {
			add(dir, strings.ReplaceAll(strings.Trim(pkg, "/"), "/", "."))
		}
		for _, dir := range hatch.Texts("packages") {
			add(path.Dir(path.Clean(dir)), "")
		}
	}
	for _, pkg := range tool.Tables("poetry.packages") {
		add(pkg.Text("from"), "")
	}
	for _, dir := range tool.Texts("scikit-build.wheel.packages") {
		add(path.Dir(path.Clean(dir)), "")
	}
	if len(all) == 0 && m.needsBuild() && m.has(path.Join("python", fileName(m.name()), "__init__.py")) {
		add("python", "")
	}
	switch { // every backend has these defaults, and flit has no others
	case len(all) > 0:
	case m.has("src") && !m.has("src/__init__.py") && !m.has(path.Join(fileName(m.name()), "__init__.py")),
		m.isPackage() && m.name() != "" && m.has(path.Join("src", fileName(m.name()), "__init__.py")):
		add("src", "")
	case m.isPackage() || !modulePath.MatchString(m.rel):
		add(".", "")
	}
	return all
}

var modulePath = regexp.MustCompile(`^[\pL_][\pL\pN_]*(/[\pL_][\pL\pN_]*)*$`)

// fileName returns the form of a distribution's name that file names use.
func fileName(name string) string { return strings.ReplaceAll(project.Normalize(name), "-", "_") }

// versionFileOption matches the setting of setuptools-scm in setup.py or setup.cfg.
var versionFileOption = regexp.MustCompile(`\b(?:write_to|version_file)["']?\s*[:=]\s*["']?([\w./-]+\.(?:py|txt))\b`)

// versionFiles returns the files to which the build writes the version, relative to the member.
func (m member) versionFiles() (files []string) {
	for _, key := range []string{"setuptools_scm.version_file", "setuptools_scm.write_to", "hatch.build.hooks.vcs.version-file", "hatch.build.hooks.version.path",
		"hatch.build.targets.wheel.hooks.vcs.version-file", "versioningit.write.file"} {
		if file := m.pyproject.Text("tool." + key); filepath.IsLocal(file) {
			files = append(files, file)
		}
	}
	if match := versionFileOption.FindStringSubmatch(m.setup); match != nil && filepath.IsLocal(match[1]) {
		files = append(files, match[1])
	}
	return files
}

// VersionFiles returns the existing files to which a build has written a version. The code imports
// them, although Git usually ignores them.
func (p *Project) VersionFiles() (files []string) {
	for _, m := range p.members {
		for _, file := range m.versionFiles() {
			if m.has(file) {
				files = append(files, path.Join(m.rel, file))
			}
		}
	}
	return files
}
