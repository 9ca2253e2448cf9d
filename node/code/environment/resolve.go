package environment

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// Wheel is an installable package file.
type Wheel struct {
	Name    string       // file name
	Key     string       // SHA-256, also used as its blob key
	Sources []string     // URLs, local ones first
	Tool    bool         // set for uv, which installs the other wheels
	content []byte       // set if it was built for the deployment
	creds   *credentials // for Sources
}

// Source is the file that lists a project's dependencies.
type Source struct {
	From           string // the name of the file
	Lock           string // the SHA-256 of its relevant contents
	dir            string
	requiresPython string   // requires-python
	reader         string   // set for formats that uv does not read itself
	isRequirements bool     // the file has the format of requirements.txt
	excluded       []string // the names of the packages to leave out
}

// Find locates the file that lists a project's dependencies: the one that it names, uv.lock,
// requirements.txt, pyproject.toml, or another tool's equivalent. It returns nil if there is none, or if the project
// declares that the nodes already have its packages.
func Find(dir string) (*Source, error) {
	var pyproject pyproject
	_, err := toml.DecodeFile(filepath.Join(dir, "pyproject.toml"), &pyproject)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read pyproject.toml: %w", err)
	}
	if enabled := pyproject.Tool.Coflux.Packages; enabled != nil && !*enabled {
		return nil, nil
	}
	s, err := find(dir, pyproject)
	if excluded := pyproject.Tool.Coflux.Exclude; s != nil && len(excluded) > 0 {
		if i := slices.IndexFunc(excluded, func(name string) bool { return !packageName.MatchString(name) }); i >= 0 {
			return nil, fmt.Errorf("exclude-packages in pyproject.toml has %q: list the names of packages, without versions", excluded[i])
		}
		s.excluded, s.Lock = excluded, hashOf([]byte(s.Lock+strings.Join(excluded, "\n")))
	}
	return s, err
}

var packageName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)

func hashOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func find(dir string, pyproject pyproject) (*Source, error) {
	names, chosen := []string{"uv.lock", "requirements.txt"}, filepath.ToSlash(pyproject.Tool.Coflux.Requirements)
	switch {
	case chosen == "pyproject.toml":
		names = nil
	case filepath.IsAbs(chosen) || chosen != "uv.lock" && slices.Contains([]string{".lock", ".toml", ".yml", ".yaml"}, path.Ext(chosen)):
		return nil, fmt.Errorf("requirements = %q in pyproject.toml is not supported: give the relative path of a file like requirements.txt, or uv.lock, or pyproject.toml", chosen)
	case chosen != "":
		names = []string{chosen}
	}
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) && chosen == "" {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the project's requirements: %w", err)
		}
		if name != "uv.lock" {
			text = withIncluded(dir, name, text)
		}
		clean, err := decode.Clean(text)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		for _, pkgDir := range slices.Concat(localDirs(dir, []byte(clean)), workspaceMemberDirs(dir, text)) {
			text = append(text, digest(pkgDir)...)
		}
		s := newSource(dir, name, pyproject.Project.Python, text)
		s.isRequirements = name != "uv.lock"
		return s, nil
	}
	if len(pyproject.Project.Dependencies) == 0 {
		return findForeign(dir, pyproject)
	}
	return newSource(dir, "pyproject.toml", pyproject.Project.Python, []byte(strings.Join(pyproject.Project.Dependencies, "\n"))), nil
}

// scriptMetadataPattern matches the comment at the top of a single file that lists its dependencies
// (PEP 723).
var scriptMetadataPattern = regexp.MustCompile(`(?m)^# /// script\r?\n((?:#(?: .*)?\r?\n)+?)# ///\s*$`)

// FindInScript reads the dependencies from the comment in a single Python file. It returns nil if
// there are none.
func FindInScript(dir, name string) (*Source, error) {
	text, err := decode.File(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	match := scriptMetadataPattern.FindSubmatch([]byte(text))
	if match == nil {
		return nil, nil
	}
	var metadata struct {
		Dependencies []string
		Python       string `toml:"requires-python"`
	}
	if err := toml.Unmarshal(regexp.MustCompile(`(?m)^# ?`).ReplaceAll(match[1], nil), &metadata); err != nil {
		return nil, fmt.Errorf("read the dependencies of %s: %w", name, err)
	}
	if len(metadata.Dependencies) == 0 {
		return nil, nil
	}
	return newSource(dir, name, metadata.Python, match[1]), nil
}

// localPackagePattern matches the directory of a package in uv.lock that does not come from a
// registry.
var localPackagePattern = regexp.MustCompile(`(?m)^source = \{ (?:editable|directory) = "([^"]+)" \}`)

// workspaceMemberDirs returns the directories of the packages in a uv.lock that are built from
// local source, excluding the project itself.
func workspaceMemberDirs(dir string, lock []byte) (dirs []string) {
	for _, match := range localPackagePattern.FindAllSubmatch(lock, -1) {
		if pkgDir := absPath(dir, string(match[1])); pkgDir != filepath.Clean(dir) {
			dirs = append(dirs, pkgDir)
		}
	}
	return dirs
}

var includePattern = regexp.MustCompile(`(?m)^\s*(?:-[rc]|--requirement|--constraint)[\s=]+(\S+)`)

// selfRequirement matches a line that refers to the project itself, such as "-e .".
var selfRequirement = regexp.MustCompile(`(?m)^\s*(?:(?:-e|--editable)[\s=]*)?\.(?:\[[^\]]*\])?\s*$`)

// rebaseIncludes makes the includes of a requirements file in dir relative to the project.
func rebaseIncludes(text []byte, dir string) []byte {
	return includePattern.ReplaceAllFunc(text, func(line []byte) []byte {
		file := string(includePattern.FindSubmatch(line)[1])
		if filepath.IsAbs(file) || strings.Contains(file, "://") {
			return line
		}
		return []byte(strings.TrimSuffix(string(line), file) + path.Join(dir, file))
	})
}

// withIncluded appends the files that a requirements file refers to, directly or not, because they
// affect the result too. uv reports any that are missing.
func withIncluded(dir, name string, text []byte) []byte {
	files := []string{path.Clean(name)}
	include := func(from string, content []byte) {
		for _, match := range includePattern.FindAllSubmatch(content, -1) {
			if file := path.Join(path.Dir(from), string(match[1])); !slices.Contains(files, file) {
				files = append(files, file)
			}
		}
	}
	if include(name, text); selfRequirement.Match(text) {
		files = append(files, "pyproject.toml", "setup.cfg", "setup.py")
	}
	for i := 1; i < len(files); i++ {
		content, _ := os.ReadFile(filepath.Join(dir, files[i]))
		include(files[i], content)
		text = slices.Concat(text, content)
	}
	return text
}

func newSource(dir, name, requiresPython string, text []byte) *Source {
	return &Source{From: name, Lock: hashOf(slices.Concat([]byte(requiresPython+"\n"), text)), dir: dir, requiresPython: requiresPython}
}

// Resolve chooses the wheels for all kinds of nodes. If a package has no wheel, the error names it.
func (s *Source) Resolve(ctx context.Context, targets []Target) (*Spec, []Wheel, error) {
	t := uvTool{dir: s.dir}
	version, err := t.run(ctx, "", "--version")
	if err != nil {
		return nil, nil, err
	}
	versionFields := strings.Fields(string(version))
	if len(versionFields) < 2 {
		return nil, nil, fmt.Errorf("cannot determine the uv version from its output: %s", version)
	}
	workDir, err := os.MkdirTemp("", "coflux-packages-*")
	if err != nil {
		return nil, nil, err
	}
	defer os.RemoveAll(workDir)
	packages, locked, err := s.packages(ctx, t, workDir)
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w", s.From, err)
	}
	if len(s.excluded) > 0 {
		file := filepath.Join(workDir, "excluded.txt")
		if err := os.WriteFile(file, []byte(strings.Join(s.excluded, "\n")), 0o600); err != nil {
			return nil, nil, err
		}
		packages.args = append(packages.args, "--excludes", file)
	}
	text, err := os.ReadFile(filepath.Join(s.dir, s.From))
	if err != nil {
		return nil, nil, err
	}
	creds := findCredentials(t, withIncluded(s.dir, s.From, text))
	packages.builder = &sourceBuilder{tool: t, dir: workDir, creds: creds, locked: locked, built: map[string]Wheel{}}
	selected := make([][]Wheel, len(targets)) // uv comes first; empty for a target that requires-python excludes
	group, ctx := errgroup.WithContext(ctx)
	for i, target := range targets {
		group.Go(func() error {
			installer, err := t.selectWheels(ctx, target, request{text: "uv==" + versionFields[1] + pythonMarker(s.requiresPython)})
			if err != nil {
				return fmt.Errorf("uv cannot be installed for %s: %w", target, err)
			}
			if len(installer) == 0 {
				return nil
			}
			installer[0].Tool = true
			wheels, err := t.selectWheels(ctx, target, packages)
			if err != nil {
				return fmt.Errorf("%s cannot be installed for %s: %w%s\n%s", s.From, target, err, s.exclusionHint(targets), remedyHint)
			}
			for _, w := range wheels {
				if len(locked) > 0 && !locked[w.Key] && w.content == nil {
					return fmt.Errorf("%s does not match the SHA-256 in %s: regenerate the lock file, or find out who replaced the package", w.Name, s.From)
				}
			}
			selected[i] = append(installer[:1], wheels...)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, err
	}
	spec, all := s.spec(targets, selected)
	for i := range all {
		all[i].creds = creds
	}
	if len(spec.Targets) == 0 {
		return nil, nil, fmt.Errorf("the project requires Python %s, but the nodes run Python %s", s.requiresPython, strings.Join(spec.Excluded, " and "))
	}
	return spec, all, nil
}

// exclusionHint returns a hint on how to exclude the nodes that block a deployment.
func (s *Source) exclusionHint(targets []Target) string {
	if slices.ContainsFunc(targets, func(t Target) bool { return release(t.Python) != release(targets[0].Python) }) {
		return "; nodes whose Python version is excluded by requires-python in pyproject.toml need no packages"
	}
	return ""
}

// spec builds a Spec that lists each wheel once.
func (s *Source) spec(targets []Target, selected [][]Wheel) (spec *Spec, all []Wheel) {
	spec = &Spec{From: s.From, Lock: s.Lock}
	for i, target := range targets {
		if len(selected[i]) == 0 {
			if python := release(target.Python); !slices.Contains(spec.Excluded, python) {
				spec.Excluded = append(spec.Excluded, python)
			}
			continue
		}
		var indexes []int
		for _, w := range selected[i] {
			index := slices.Index(spec.Blobs, w.Key)
			if index < 0 {
				index = len(all)
				all, spec.Blobs, spec.Names = append(all, w), append(spec.Blobs, w.Key), append(spec.Names, w.Name)
			}
			indexes = append(indexes, index)
		}
		target.Tool, target.Wheels = indexes[0], indexes[1:]
		spec.Targets = append(spec.Targets, target)
	}
	return spec, all
}

var (
	hashPattern          = regexp.MustCompile(`--hash=sha256:([0-9a-f]{64})`)
	registryPattern      = regexp.MustCompile(`registry = "(https?://[^"]+)"`)
	versionClausePattern = regexp.MustCompile(`([~=!<>]+)\s*([\w.*]+)`)
)

// packages returns the packages to choose wheels for, and their SHA-256 hashes if the file has
// them.
func (s *Source) packages(ctx context.Context, t uvTool, workDir string) (r request, locked map[string]bool, err error) {
	if s.reader != "" {
		r, locked, err = s.readForeign(ctx, t, workDir)
		r.builtDir = workDir
		return r, locked, err
	}
	r.file = s.From
	clean, err := decode.File(filepath.Join(s.dir, s.From))
	text := []byte(clean)
	if s.From == "uv.lock" && err == nil {
		r = request{args: []string{"--no-deps"}}
		for _, match := range registryPattern.FindAllSubmatch(text, -1) {
			if index := string(match[1]); index != "https://pypi.org/simple" && !slices.Contains(r.args, index) {
				r.args = append(r.args, "--index-strategy", "unsafe-best-match", "--index", index) // safe, as the lock has the hashes
			}
		}
		args := []string{"export", "--frozen", "--no-dev", "--no-emit-project", "--no-header", "--no-annotate", "--no-python-downloads"}
		for _, name := range s.excluded {
			args = append(args, "--prune", name)
		}
		text, err = t.run(ctx, "", args...)
		r.text = string(text)
	}
	if err == nil && (s.From == "uv.lock" || s.isRequirements) && len(localDirs(s.dir, text)) > 0 {
		text, err = t.withWheels(ctx, rebaseIncludes(text, path.Dir(s.From)), workDir)
		r.file, r.text = "", string(text)
	}
	r.builtDir = workDir
	locked = map[string]bool{}
	for _, hash := range hashPattern.FindAllSubmatch(text, -1) {
		locked[string(hash[1])] = true
	}
	return r, locked, err
}

// pythonMarker converts requires-python to an environment marker. Where the marker is false, uv
// selects no packages.
func pythonMarker(requiresPython string) string {
	var conditions []string
	for _, clause := range versionClausePattern.FindAllStringSubmatch(requiresPython, -1) {
		conditions = append(conditions, fmt.Sprintf("python_full_version %s '%s'", clause[1], clause[2]))
	}
	if len(conditions) == 0 {
		return ""
	}
	return "; " + strings.Join(conditions, " and ")
}
