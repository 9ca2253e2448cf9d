package resolve

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// Source is the file that lists a project's dependencies.
type Source struct {
	From string // the path of the file, relative to the deployed directory
	Lock string // the SHA-256 of everything that determines the packages
	// Metadata is the core metadata of the project, if the caller has it. It may reveal the extras.
	Metadata string

	file           string // From, as an absolute path
	dir            string // the directory of the project that the file belongs to
	format         format
	lock           *lockFile // nil if there is none
	workspace      workspace
	projects       []pyproject // the project in dir, and the members that are deployed with it
	inputs         []string    // the files and directories that Lock covers
	requiresPython string      // requires-python
	excluded       []string    // the names of the packages to leave out
}

// format is the way in which a project declares its dependencies.
type format int

const (
	formatRequirements format = iota
	formatScript
	formatProject // the standard tables of pyproject.toml
	formatPoetry
	formatBuild // only a build can determine them
	formatPipenv
)

// unsupportedFiles lists the dependency files that are not supported, each with the command that
// converts it to a supported format.
var unsupportedFiles = []UnsupportedFileError{
	{"Pipfile", "pipenv lock"},
	{"environment.yml", "conda run -n NAME pip list --format freeze > requirements.txt"},
	{"environment.yaml", "conda run -n NAME pip list --format freeze > requirements.txt"},
}

// UnsupportedFileError reports a dependency file in an unsupported format.
type UnsupportedFileError struct{ File, Command string }

func (e *UnsupportedFileError) Error() string {
	return e.File + " lists the project's packages, but its format is not supported"
}

var (
	packageName     = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
	installRequires = regexp.MustCompile(`(?m)^[^#\n]*\binstall_requires\s*=`)
	extrasRequire   = regexp.MustCompile(`(?m)^[^#\n]*\bextras_require\b`)
)

// Find locates the file that lists the dependencies of the project in dir, an absolute path. It
// returns nil if there is none, or if the project declares that the nodes already have its packages.
func Find(dir string) (*Source, error) {
	p, err := readPyproject(realPath(dir))
	if err != nil || p.Tool.Coflux.UsesNodePackages() {
		return nil, err
	}
	s := &Source{excluded: p.Tool.Coflux.Exclude}
	s.setProject(p)
	if s.From, err = s.choose(); s.From == "" {
		return nil, err
	}
	if i := slices.IndexFunc(s.excluded, func(name string) bool { return !packageName.MatchString(name) }); i >= 0 {
		return nil, fmt.Errorf("exclude-packages in pyproject.toml has %q: list the names of packages, without versions", s.excluded[i])
	}
	if s.file = absPath(p.Dir, s.From); !isInside(p.Dir, s.file) && !exists(s.file) {
		return s, nil // Resolve reports it, because 'coflux fix' can do without the file
	}
	text, err := s.read()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", s.From, err)
	}
	if s.setLock(text); len(s.excluded) > 0 {
		s.Lock = hashOf([]byte(s.Lock + strings.Join(s.excluded, "\n")))
	}
	if extras, lines := p.deployedExtras(""); len(extras) > 0 {
		s.Lock = hashOf(fmt.Append(nil, s.Lock, extras, lines))
	}
	return s, nil
}

func (s *Source) setProject(p pyproject) {
	s.dir, s.workspace, s.requiresPython = p.Dir, findWorkspace(p), cmp.Or(s.requiresPython, p.Project.Python)
	s.projects = s.workspace.deployedWith(p)
}

func (s *Source) setLock(text []byte) {
	s.Lock = hashOf(slices.Concat([]byte(s.requiresPython+"\n"), text))
}

// choose returns the relative path of the file to read, or "" if there is none.
func (s *Source) choose() (string, error) {
	p := s.projects[0]
	if chosen := filepath.ToSlash(p.Tool.Coflux.Requirements); chosen == "pyproject.toml" {
		if slices.ContainsFunc(s.projects, pyproject.hasDependencies) && (len(p.Project.Dependencies) > 0 || !p.usesPoetrySyntax()) {
			return chosen, nil
		}
		return s.chooseDeclarations() // as released: Poetry's own table implies its lock file
	} else if chosen != "" {
		if filepath.IsAbs(chosen) || !isLockFile(chosen) && slices.Contains([]string{".lock", ".toml", ".yml", ".yaml"}, filepath.Ext(chosen)) {
			return "", fmt.Errorf("requirements = %q in pyproject.toml is not supported: give pyproject.toml, or the relative path of %s or a file like requirements.txt", chosen, strings.Join(lockNames, ", "))
		}
		return chosen, nil
	}
	// uv ignores a lock file that a member has kept from before it joined the workspace.
	uvFile := filepath.Join(s.workspace.root.Dir, uvLock)
	switch hasOwn := exists(filepath.Join(s.dir, uvLock)); {
	case hasOwn && exists(uvFile):
		return relPath(s.dir, uvFile), nil
	case hasOwn:
		return uvLock, nil
	case requirementsFile(s.dir) != "":
		return requirementsFile(s.dir), nil
	case exists(uvFile) && p.hasDependencies():
		return relPath(s.dir, uvFile), nil
	}
	return s.chooseDeclarations()
}

// requirementsFile returns the name of the requirements.txt in dir, or "". Its case does not matter,
// as on Windows and macOS.
func requirementsFile(dir string) string {
	const usual = "requirements.txt"
	if exists(filepath.Join(dir, usual)) {
		return usual
	}
	entries, _ := os.ReadDir(dir) // packing the code reports the error
	for _, e := range entries {
		if strings.EqualFold(e.Name(), usual) {
			return e.Name()
		}
	}
	return ""
}

// chooseDeclarations returns the file that declares the dependencies, or the lock file that a tool
// other than uv has generated from it.
func (s *Source) chooseDeclarations() (string, error) {
	has := func(name string) bool { return exists(filepath.Join(s.dir, name)) }
	pipenv, pipenvErr := readLock(filepath.Join(s.dir, pipenvLock))
	if slices.ContainsFunc(s.projects, pyproject.hasDependencies) {
		fallback := ""
		for _, name := range []string{poetryLock, pdmLock, standardLock, pipenvLock} {
			switch l, err := readLock(filepath.Join(s.dir, name)); {
			case !has(name):
			case name == pipenvLock && (!l.hasProject || slices.ContainsFunc(s.projects[0].Project.Dependencies, l.lacks)):
			case err == nil && l.state != lockOutdated:
				return name, nil
			default:
				fallback = cmp.Or(fallback, name)
			}
		}
		return cmp.Or(fallback, "pyproject.toml"), nil
	}
	setup := setupFile(s.dir)
	if setup == "" && len(s.projects[0].Tool.Coflux.Extras) > 0 {
		setup = setupFileWith(s.dir, extrasRequire)
	}
	if has(pipenvLock) && (setup == "" || pipenvErr == nil && pipenv.state != lockOutdated && len(pipenv.packages) > 0) {
		return pipenvLock, nil
	}
	if has(standardLock) {
		return standardLock, nil
	}
	for _, file := range unsupportedFiles {
		if setup == "" && has(file.File) {
			return "", &file
		}
	}
	return setup, nil
}

// setupFile returns the name of the file that declares dependencies for setuptools, or "".
func setupFile(dir string) string { return setupFileWith(dir, installRequires) }

func setupFileWith(dir string, option *regexp.Regexp) string {
	for _, name := range []string{"setup.py", "setup.cfg"} {
		if option.Match(readOptional(filepath.Join(dir, name))) {
			return name
		}
	}
	return ""
}

// read reads the chosen file, and returns the contents that determine the packages. Unpinned
// packages are resolved again when those change, so they must stay the same across releases.
func (s *Source) read() (text []byte, err error) {
	if text, err = readText(s.file); err != nil {
		return nil, err
	}
	if !isLockFile(s.file) {
		if !slices.Contains([]string{"pyproject.toml", "setup.py", "setup.cfg"}, s.From) {
			return s.readRequirements(), nil
		}
		return append(s.readDeclarations(), s.digestInputs(s.workspace.localPackages(s.projects))...), nil
	}
	if s.lock, err = readLock(s.file); err != nil {
		return nil, err
	}
	if dir := filepath.Dir(s.file); dir != s.dir && (s.lock.name != uvLock || dir != s.workspace.root.Dir) {
		owner, err := readPyproject(dir)
		if err != nil {
			return nil, err
		}
		s.setProject(owner)
	}
	if text = append(text, s.readDeclarations()...); s.lock.name == pipenvLock {
		s.format = formatPipenv
	}
	if isStandardLock(s.lock.name) { // it has no hash of the declarations
		if missing, conflicts := s.unmet(s.lock.versions); len(missing)+len(conflicts) > 0 {
			s.lock.state = lockOutdated
		}
	}
	local, members := s.workspace.localPackages(s.projects), s.workspace.all()
	for _, m := range members {
		text = append(text, s.readInput(m.File())...)
	}
	for _, p := range s.lock.packages {
		isMember := slices.ContainsFunc(members, func(m pyproject) bool { return m.Dir == p.path })
		if p.path != "" && p.name != ownPackage && (!isMember || s.projects[0].Project.Name == "") && !slices.Contains(local, p.path) {
			local = append(local, p.path)
		}
	}
	return append(text, s.digestInputs(local)...), nil
}

// readDeclarations sets the format, and returns the declarations.
func (s *Source) readDeclarations() (text []byte) {
	p := s.projects[0]
	usesUV := len(s.workspace.members)+len(p.Tool.UV.Sources) > 0 || s.lock != nil && s.lock.name == uvLock
	if p.usesPoetrySyntax() && (!usesUV || len(p.Project.Dependencies) == 0) {
		s.format = formatPoetry
		return []byte(decode.Value(string(s.readInput(p.File()))))
	}
	s.format = formatProject
	if p.IsDynamic() || p.Project.Name == "" && !p.hasDependencies() && !usesUV || strings.HasPrefix(s.From, "setup.") {
		if !usesUV || !p.IsDynamic() {
			s.format = formatBuild
		}
		for _, pattern := range []string{"pyproject.toml", "setup.cfg", "setup.py", "*.txt", "*.in", "requirements/*"} {
			names, _ := fs.Glob(os.DirFS(s.dir), pattern) // the patterns are valid
			for _, name := range names {
				text = append(text, decode.Value(string(s.readInput(absPath(s.dir, name))))...)
			}
		}
	}
	text = append(text, strings.Join(p.Project.Dependencies, "\n")...)
	for _, m := range s.projects[1:] {
		text = append(text, s.readInput(m.File())...)
	}
	if groups := p.deployedGroups(); len(groups) > 0 {
		text = fmt.Append(text, groups, p.Groups)
	}
	uv, pdm := s.workspace.root.Tool.UV, p.Tool.PDM
	for _, setting := range []any{p.Tool.UV.Sources, uv.Sources, uv.Overrides, uv.Constraints, s.workspace.root.Texts("tool.uv.exclude-dependencies"), p.Tool.Poetry.Source, pdm.Source, pdm.Resolution.Overrides, pdm.Resolution.Excludes} {
		if value := fmt.Sprint(setting); value != "[]" && value != "map[]" {
			text = append(text, value...)
		}
	}
	return text
}

func (s *Source) readInput(file string) []byte {
	s.inputs = append(s.inputs, file)
	return readOptional(file)
}

func (s *Source) digestInputs(paths []string) (text []byte) {
	for _, location := range paths {
		s.inputs, text = append(s.inputs, location), append(text, digest(location)...)
	}
	return text
}

// DependsOn reports whether a change to a file of the project in dir may change its packages. The
// Source may be nil.
func (s *Source) DependsOn(dir, name string) bool {
	isOwnLock := isLockFile(name) && path.Dir(name) == "."
	if isOwnLock || slices.Contains([]string{"pyproject.toml", "requirements.txt", "setup.py", "setup.cfg", versionFile}, name) {
		return true
	}
	file := absPath(realPath(dir), name)
	return s != nil && (file == s.file || slices.ContainsFunc(s.inputs, func(input string) bool { return isInside(input, file) }))
}

// scriptMetadataPattern matches the comment at the top of a single file that lists its dependencies
// (PEP 723).
var scriptMetadataPattern = regexp.MustCompile(`(?m)^# /// script\r?\n((?:#(?: .*)?\r?\n)+?)# ///\s*$`)

// ScriptMetadata returns the TOML document in the inline metadata of a Python file, or nil.
func ScriptMetadata(text string) []byte {
	if match := scriptMetadataPattern.FindSubmatch([]byte(text)); match != nil {
		return commentPrefix.ReplaceAll(match[1], nil)
	}
	return nil
}

var commentPrefix = regexp.MustCompile(`(?m)^# ?`)

// FindInScript reads the dependencies from the comment in a single Python file. It returns nil if
// there are none.
func FindInScript(dir, name string) (*Source, error) {
	source, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	text := decode.Value(decode.TextOrRaw(source))
	match := scriptMetadataPattern.FindSubmatch([]byte(text))
	if match == nil {
		return nil, nil
	}
	var metadata struct {
		Dependencies []string
		Python       string `toml:"requires-python"`
	}
	if err := toml.Unmarshal(ScriptMetadata(text), &metadata); err != nil {
		return nil, fmt.Errorf("read the dependencies of %s: %w", name, err)
	}
	if len(metadata.Dependencies) == 0 {
		return nil, nil
	}
	dir = realPath(dir)
	s := &Source{From: name, file: filepath.Join(dir, name), dir: dir, format: formatScript, projects: []pyproject{{Pyproject: project.Pyproject{Dir: dir}}}, requiresPython: metadata.Python}
	if exists(s.file + ".lock") {
		if s.lock, err = readLock(s.file + ".lock"); err != nil {
			return nil, fmt.Errorf("read %s.lock: %w", name, err)
		}
	}
	s.setLock(slices.Concat(match[1], readOptional(s.file+".lock")))
	return s, nil
}
