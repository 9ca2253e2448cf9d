package resolve

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

const (
	uvLock       = "uv.lock"
	poetryLock   = "poetry.lock"
	pdmLock      = "pdm.lock"
	standardLock = "pylock.toml" // PEP 751
	pipenvLock   = "Pipfile.lock"
)

const pypiFiles = "https://files.pythonhosted.org/"

var lockNames = []string{uvLock, poetryLock, pdmLock, standardLock, pipenvLock}

// isStandardLock reports whether a file name is pylock.toml, or one like pylock.prod.toml.
var isStandardLock = regexp.MustCompile(`^pylock\.([^.]+\.)?toml$`).MatchString

func isLockFile(file string) bool {
	return slices.Contains(lockNames, filepath.Base(file)) || isStandardLock(filepath.Base(file))
}

// lockFile is the lock file of any tool.
type lockFile struct {
	name, dir  string
	tool       string // the program that maintains it, if known
	state      lockState
	checkError error // why uv could not determine the state
	packages   []lockedPackage
	indexes    []namedIndex
	hasProject bool // Pipfile.lock: it covers the dependencies of the project in dir
	hasDev     bool // it has development packages that its tool installs by default
}

type lockedPackage struct {
	name, version, marker string
	specifier             string   // Pipfile.lock: the constraint as it is written, which may be "*"
	hashes                []string // each with the prefix of its algorithm
	files                 []string // the names of its files, if known
	ownFiles              []string // pylock.toml: the URLs of its files, if no known registry has them
	path                  string   // the absolute path of a local package
	url                   string   // of an archive
	index                 string   // the URL of its registry, if known
	git                   gitSource
}

// readLock reads a lock file. The result is never nil.
func readLock(file string) (*lockFile, error) {
	l := &lockFile{name: filepath.Base(file), dir: filepath.Dir(file)}
	text, err := decode.File(file)
	if err != nil {
		return l, err
	}
	switch l.name {
	case poetryLock:
		return l, l.parsePoetry(text)
	case pdmLock:
		return l, l.parsePDM(text)
	case pipenvLock:
		return l, l.parsePipenv(text)
	}
	if isStandardLock(l.name) {
		return l, l.parseStandard(text)
	}
	return l, l.parseUV(text)
}

func (l *lockFile) add(p lockedPackage) {
	if p.name = project.Normalize(p.name); p.path != "" {
		p.path = absPath(l.dir, p.path)
	}
	l.packages = append(l.packages, p)
}

func (l *lockFile) addIndex(name, url string) {
	if index := (namedIndex{name, url}); url != "" && !slices.Contains(l.indexes, index) {
		l.indexes = append(l.indexes, index)
	}
}

// versions returns the locked versions of a package. That of a local package may be "".
func (l *lockFile) versions(name string) (versions []string) {
	for _, p := range l.packages {
		if p.name == name && !slices.Contains(versions, p.version) {
			versions = append(versions, p.version)
		}
	}
	return versions
}

// listsFile reports whether a package has a file of that name. The lock file may be nil.
func (l *lockFile) listsFile(name string) bool {
	return l != nil &&
		slices.ContainsFunc(l.packages, func(p lockedPackage) bool { return slices.Contains(p.files, name) })
}

// fileFor returns the best of ownFiles for a target: a compiled wheel, a pure one, or the source. If
// none fits, it returns the first, which uv refuses unless the package's marker excludes the target.
func (p lockedPackage) fileFor(target environment.Target) string {
	rank := func(location string) int {
		switch name := baseName(location); {
		case !strings.HasSuffix(name, ".whl"):
			return 1
		case !parseTags(name).fits(target):
			return 0
		case isPure(name):
			return 2
		}
		return 3
	}
	return slices.MaxFunc(p.ownFiles, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
}

// baseName returns the name of the file at a URL or a slash-separated path.
func baseName(location string) string {
	if parsed, err := url.Parse(location); err == nil {
		location = parsed.Path
	}
	return path.Base(location)
}

type lockedFile struct{ Hash, File, URL, Path string }

func namesOf(files []lockedFile) (names []string) {
	for _, f := range files {
		names = append(names, baseName(cmp.Or(f.File, f.URL, f.Path)))
	}
	return names
}

func hashesOf(files []lockedFile) (hashes []string) {
	for _, f := range files {
		hashes = append(hashes, f.Hash)
	}
	return hashes
}

// repository returns the URL of the repository in its standard form.
func (g gitSource) repository() string {
	if !strings.Contains(g.URL, "://") { // git@host:path
		return "ssh://" + strings.Replace(g.URL, ":", "/", 1)
	}
	return strings.TrimPrefix(g.URL, "git+")
}

// requirement returns the URL of the commit as a requirement has it.
func (g gitSource) requirement() string {
	text := strings.TrimSuffix("git+"+g.repository()+"@"+g.Commit, "@")
	if g.Subdirectory != "" {
		text += "#subdirectory=" + g.Subdirectory
	}
	return text
}

// parseUVGit parses URL?REFERENCE#COMMIT.
func parseUVGit(text string) gitSource {
	rest, commit, _ := strings.Cut(text, "#")
	repository, rest, _ := strings.Cut(rest, "?")
	query, _ := url.ParseQuery(rest) // uv has written it
	return gitSource{repository, query.Get("subdirectory"), cmp.Or(query.Get("rev"), query.Get("tag"), query.Get("branch")), commit}
}

func (l *lockFile) parseUV(text string) error {
	var lock struct {
		Package []struct {
			Name, Version string
			Source        struct{ Registry, Editable, Directory, Path, Git string }
			Sdist         lockedFile
			Wheels        []lockedFile
		}
	}
	_, err := toml.Decode(text, &lock)
	l.tool = "uv"
	for _, p := range lock.Package {
		l.add(lockedPackage{name: p.Name, version: p.Version, hashes: hashesOf(append(p.Wheels, p.Sdist)), path: cmp.Or(p.Source.Editable, p.Source.Directory, p.Source.Path),
			files: namesOf(p.Wheels), index: p.Source.Registry, git: parseUVGit(p.Source.Git)})
		if strings.HasPrefix(p.Source.Registry, "http") {
			l.addIndex("", p.Source.Registry)
		}
	}
	return err
}

func (l *lockFile) parsePoetry(text string) error {
	var lock struct {
		Package []struct {
			Name, Version string
			Groups        []string
			Markers       any // a string, or one for each group
			Files         []lockedFile
			Source        struct {
				Type, URL, Reference, Subdirectory string
				Commit                             string `toml:"resolved_reference"`
			}
		}
		Metadata struct {
			Hash string `toml:"content-hash"`
		}
	}
	_, err := toml.Decode(text, &lock)
	l.tool, l.state = "poetry", stateOf(lock.Metadata.Hash, poetryHashes(l.dir))
	for _, p := range lock.Package {
		if len(p.Groups) > 0 && !slices.Contains(p.Groups, "main") {
			continue
		}
		locked := lockedPackage{name: p.Name, version: p.Version, hashes: hashesOf(p.Files), files: namesOf(p.Files)}
		if byGroup, ok := p.Markers.(map[string]any); ok {
			p.Markers = byGroup["main"]
		}
		locked.marker, _ = p.Markers.(string)
		switch p.Source.Type {
		case "directory", "file":
			locked.path = p.Source.URL
		case "git":
			locked.git = gitSource{p.Source.URL, p.Source.Subdirectory, p.Source.Reference, p.Source.Commit}
		case "legacy":
			locked.index = p.Source.URL
			l.addIndex(p.Source.Reference, p.Source.URL)
		}
		l.add(locked)
	}
	return err
}

func (l *lockFile) parsePDM(text string) error {
	var lock struct {
		Package []struct {
			Name, Version, Marker, Path, Git, Ref, Revision, Subdirectory string
			Files                                                         []lockedFile
		}
		Metadata struct {
			Hash string `toml:"content_hash"`
		}
	}
	_, err := toml.Decode(text, &lock)
	l.tool, l.state = "pdm", stateOf(strings.TrimPrefix(lock.Metadata.Hash, "sha256:"), pdmHashes(l.dir))
	for _, p := range lock.Package {
		l.add(lockedPackage{
			name: p.Name, version: p.Version, marker: p.Marker, hashes: hashesOf(p.Files), files: namesOf(p.Files),
			path: p.Path, git: gitSource{p.Git, p.Subdirectory, p.Ref, p.Revision},
		})
	}
	return err
}

func (l *lockFile) parseStandard(text string) error {
	var lock pylock
	_, err := toml.Decode(text, &lock)
	l.hasDev = slices.Contains(lock.DefaultGroups, "dev")
	owner, _ := readPyproject(l.dir) // Find reports the error
	extras, _ := owner.deployedExtras("")
	for _, p := range lock.Packages {
		locked := lockedPackage{
			name: p.Name, version: p.Version, marker: withoutSelections(p.Marker, lock.DefaultGroups, extras),
			path: cmp.Or(p.Directory.Path, p.Archive.Path), url: p.Archive.URL, index: p.Index, git: p.VCS,
		}
		if strings.HasPrefix(p.Index, "http") {
			l.addIndex("", p.Index)
		}
		for _, file := range append(p.Wheels, p.Sdist, p.Archive) {
			locked.hashes = append(locked.hashes, "sha256:"+file.Hashes.SHA256)
			locked.files = append(locked.files, baseName(cmp.Or(file.URL, file.Path)))
			// The files of a registry are left to uv's settings, which may name a mirror.
			isInRegistry := strings.HasPrefix(p.Index, "http") || strings.HasPrefix(file.URL, pypiFiles)
			if file.Path != "" {
				locked.ownFiles = append(locked.ownFiles, fileURL(absPath(l.dir, file.Path)))
			} else if file.URL != "" && !isInRegistry {
				locked.ownFiles = append(locked.ownFiles, file.URL)
			}
		}
		l.add(locked)
	}
	return err
}

// selectionMarker matches a condition on the extras and groups that an installer is asked for.
var selectionMarker = regexp.MustCompile(`["']([\w.-]+)["']\s+(not\s+)?in\s+(extras|dependency_groups)\b`)

// withoutSelections replaces such conditions with ones that a requirement may have. A deploy selects
// the given extras, and the default groups other than dev.
func withoutSelections(marker string, defaultGroups, extras []string) string {
	return selectionMarker.ReplaceAllStringFunc(marker, func(condition string) string {
		parts := selectionMarker.FindStringSubmatch(condition)
		isDefault := slices.ContainsFunc(defaultGroups, func(group string) bool { return project.Normalize(group) == project.Normalize(parts[1]) })
		isSelected := parts[3] == "dependency_groups" && parts[1] != "dev" && isDefault
		if parts[3] == "extras" {
			isSelected = slices.Contains(extras, project.Normalize(parts[1]))
		}
		if isSelected == (parts[2] == "") {
			return "python_version >= '3'"
		}
		return "python_version < '3'"
	})
}

func (l *lockFile) parsePipenv(text string) error {
	var lock struct {
		Meta struct {
			Hash    struct{ SHA256 string }
			Sources []namedIndex
		} `json:"_meta"`
		Default map[string]struct {
			Version, Markers, Path, File, Git, Ref, Subdirectory string
			Hashes                                               []string
		}
		Develop map[string]any
	}
	err := json.Unmarshal([]byte(text), &lock)
	l.tool, l.state = "pipenv", stateOf(lock.Meta.Hash.SHA256, pipenvHashes(l.dir))
	l.indexes, l.hasDev = lock.Meta.Sources, len(lock.Develop) > 0
	for _, name := range slices.Sorted(maps.Keys(lock.Default)) {
		p := lock.Default[name]
		locked := lockedPackage{name: name, specifier: p.Version, marker: p.Markers, hashes: p.Hashes, git: gitSource{URL: p.Git, Subdirectory: p.Subdirectory, Commit: p.Ref}}
		if version, isExact := strings.CutPrefix(p.Version, "=="); isExact {
			locked.version = strings.TrimPrefix(version, "=")
		}
		if location := strings.TrimPrefix(cmp.Or(p.Path, p.File), "file://"); strings.Contains(location, "://") {
			locked.url = location
		} else if locked.path = location; location != "" && absPath(l.dir, location) == l.dir {
			l.hasProject = true
			continue
		}
		l.add(locked)
	}
	return err
}

// lacks reports whether the lock file has no package for a requirement that applies everywhere.
func (l *lockFile) lacks(requirement string) bool {
	return !strings.Contains(requirement, ";") && len(l.versions(project.RequirementName(requirement))) == 0
}
