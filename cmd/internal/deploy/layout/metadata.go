package layout

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/uv"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// metadata holds the files of a .dist-info directory.
type metadata struct{ core, entryPoints string }

var (
	nameField     = regexp.MustCompile(`(?m)^Name: *(\S+)`)
	versionField  = regexp.MustCompile(`(?m)^Version: *(\S+)`)
	normalVersion = regexp.MustCompile(`^(0|[1-9]\d*)(\.(0|[1-9]\d*))*((a|b|rc)\d+)?(\.post\d+)?(\.dev\d+)?$`)
)

// Metadata returns the files in which importlib.metadata finds the project and its members. They
// belong in the project directory, which nodes of every release have on their search path. It skips
// the distributions in installed.
func (p *Project) Metadata(ctx context.Context, installed []string) (files map[string]string, warnings []string) {
	files = map[string]string{}
	for _, m := range p.members {
		if !m.isPackage() || slices.Contains(installed, m.name()) {
			continue
		}
		var data metadata
		var err error
		switch {
		case !m.isDynamic():
			data = m.declaredMetadata()
		case p.hasMetadata(m): // the code is from 'coflux fix', and has no Git history
			continue
		default:
			data, err = m.builtMetadata(ctx)
		}
		name := nameField.FindStringSubmatch(data.core)
		if name == nil && m.rel == "." && p.IsBuilt { // its wheel has the metadata
			continue
		}
		if name == nil {
			warnings = append(warnings, fmt.Sprintf("importlib.metadata will not find %s, because its build backend has not provided the metadata: %v. 'uv build --wheel' shows the details. To do without the backend, set a static version in %s",
				cmp.Or(m.name(), "the project"), cmp.Or(err, errors.New("it has no name")), path.Join(m.rel, "pyproject.toml")))
			continue
		}
		if warning := m.metadataDifference(name[1], data); warning != "" {
			warnings = append(warnings, warning)
		}
		dir := fileName(name[1]) + ".dist-info/"
		files[dir+"METADATA"], files[dir+"entry_points.txt"] = data.core, data.entryPoints
	}
	return files, warnings
}

// OwnMetadata returns the core metadata of the project itself, or "". It is in a result of Metadata, or
// 'coflux fix' has fetched it with the code.
func (p *Project) OwnMetadata(generated map[string]string) string {
	m := p.members[0]
	if m.name() == "" && len(p.members) > 1 {
		return ""
	}
	pattern := cmp.Or(fileName(m.name()), "*") + ".dist-info/METADATA" // only its backend may know its name
	for file, text := range generated {
		if isOwn, _ := path.Match(pattern, file); isOwn {
			return text
		}
	}
	if fetched, _ := fs.Glob(os.DirFS(p.dir), pattern); len(fetched) == 1 {
		return m.read(fetched[0])
	}
	return ""
}

// Identity returns the name and the version of the project, each "" if it is unknown.
func (p *Project) Identity(generated map[string]string) (name, version string) {
	name = p.members[0].name()
	if match := nameField.FindStringSubmatch(p.OwnMetadata(generated)); match != nil {
		name = match[1]
	}
	if match := versionField.FindStringSubmatch(p.OwnMetadata(generated)); match != nil {
		version = match[1]
	}
	return name, version
}

// Commands returns the console scripts in a result of Metadata, and in the metadata that 'coflux fix'
// has fetched with the code.
func (p *Project) Commands(generated map[string]string) map[string]string {
	commands := map[string]string{}
	texts := maps.Clone(generated)
	fetched, _ := fs.Glob(os.DirFS(p.dir), "*.dist-info/entry_points.txt")
	for _, file := range fetched {
		if _, isGenerated := texts[file]; !isGenerated && !strings.Contains(strings.TrimSuffix(path.Dir(file), ".dist-info"), "-") {
			texts[file] = p.members[0].read(file)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(texts)) {
		section := ""
		for line := range strings.Lines(texts[file]) {
			name, target, isEntry := strings.Cut(line, "=")
			if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
				section = line
			} else if isEntry && path.Base(file) == "entry_points.txt" && (section == "[console_scripts]" || section == "[gui_scripts]") {
				commands[strings.TrimSpace(name)] = strings.TrimSpace(target)
			}
		}
	}
	return commands
}

// metadataDifference says how dynamic metadata differs from that on this machine, or returns "".
func (m member) metadataDifference(name string, data metadata) string {
	version := versionField.FindStringSubmatch(data.core)
	if !m.isDynamic() || version == nil {
		return ""
	}
	if m.hasDynamicEntryPoints() && strings.HasPrefix(m.pyproject.Text("build-system.build-backend"), "hatchling.") {
		return "importlib.metadata will not find the entry points of " + name + " that a Hatch hook computes. Declare them in pyproject.toml"
	}
	const remedy = "Reinstall the project to update that"
	for _, file := range m.versionFiles() {
		if m.has(file) && !strings.Contains(m.read(file), version[1]) {
			return fmt.Sprintf("%s now has the version %s, but %s is deployed with an earlier one. %s", name, version[1], path.Join(m.rel, file), remedy)
		}
	}
	installed, _ := fs.Glob(os.DirFS(m.dir), "*venv/lib/*/site-packages/"+fileName(name)+"-*.dist-info/METADATA")
	for _, file := range installed {
		if local := versionField.FindStringSubmatch(m.read(file)); local != nil && local[1] != version[1] {
			return fmt.Sprintf("%s is deployed with its current version, %s, but your environment still reports %s. %s", name, version[1], local[1], remedy)
		}
	}
	return ""
}

func (p *Project) hasMetadata(m member) bool {
	found, _ := fs.Glob(os.DirFS(p.dir), cmp.Or(fileName(m.name()), "*")+".dist-info/METADATA")
	return slices.ContainsFunc(found, func(file string) bool { return !strings.Contains(strings.TrimSuffix(file, ".dist-info/METADATA"), "-") })
}

func (m member) version() string {
	return cmp.Or(m.pyproject.Text("project.version"), m.pyproject.Text("tool.poetry.version"))
}

// isDynamic reports whether only the build backend knows the version or the entry points.
func (m member) isDynamic() bool {
	return m.name() == "" || !normalVersion.MatchString(m.version()) || m.pyproject.Get("tool.poetry-dynamic-versioning.enable") == true || m.hasDynamicEntryPoints()
}

func (m member) hasDynamicEntryPoints() bool {
	return slices.ContainsFunc(m.pyproject.Texts("project.dynamic"), func(field string) bool { return field == "entry-points" || strings.HasSuffix(field, "scripts") })
}

// declaredMetadata converts pyproject.toml, which needs neither uv nor a registry.
func (m member) declaredMetadata() metadata {
	own, poetry := m.pyproject.Sub("project"), m.pyproject.Sub("tool.poetry")
	var core, entryPoints strings.Builder
	add := func(field string, values ...string) {
		for _, value := range values {
			if value != "" {
				fmt.Fprintf(&core, "%s: %s\n", field, strings.Join(strings.Fields(value), " "))
			}
		}
	}
	add("Metadata-Version", "2.4")
	add("Name", m.name())
	add("Version", m.version())
	add("Summary", cmp.Or(own.Text("description"), poetry.Text("description")))
	var authors, addresses []string
	for _, author := range own.Tables("authors") {
		if email := author.Text("email"); email != "" {
			addresses = append(addresses, author.Text("name")+" <"+email+">")
		} else {
			authors = append(authors, author.Text("name"))
		}
	}
	add("Author", strings.Join(authors, ", "))
	add("Author-email", strings.Join(addresses, ", "))
	add("License", cmp.Or(own.Text("license.text"), poetry.Text("license")))
	add("License-Expression", own.Text("license"))
	for label, url := range own.Sub("urls").Pairs() {
		add("Project-URL", label+", "+url)
	}
	add("Requires-Python", own.Text("requires-python"))
	add("Requires-Dist", own.Texts("dependencies")...)

	groups := project.Table{}
	for _, declared := range []project.Table{poetry.Sub("plugins"), {"console_scripts": poetry["scripts"]}, own.Sub("entry-points"), {"console_scripts": own["scripts"], "gui_scripts": own["gui-scripts"]}} {
		for group, entries := range declared {
			if entries != nil {
				groups[group] = entries
			}
		}
	}
	for _, group := range groups.Keys() {
		fmt.Fprintf(&entryPoints, "[%s]\n", group)
		for name, object := range project.AsTable(groups[group]).Pairs() {
			fmt.Fprintf(&entryPoints, "%s = %s\n", name, object)
		}
	}
	return metadata{core.String(), entryPoints.String()}
}

//go:embed backend.py
var backendScript string

const backendTimeout = 2 * time.Minute

// builtMetadata calls the build backend. It runs in the member's directory, as for an editable
// install, because the version may come from Git.
func (m member) builtMetadata(ctx context.Context) (metadata, error) {
	backend := cmp.Or(m.pyproject.Text("build-system.build-backend"), "setuptools.build_meta:__legacy__")
	if strings.HasPrefix(backend, "setuptools.") && m.has("setup.py") && !usesSetuptools.MatchString(m.read("setup.py")) {
		return metadata{}, errors.New("it would run setup.py, which is not a setuptools script")
	}
	out, err := os.MkdirTemp("", "coflux-metadata-*")
	if err != nil {
		return metadata{}, err
	}
	defer os.RemoveAll(out)
	requires := m.pyproject.Texts("build-system.requires")
	if m.pyproject.Get("build-system.requires") == nil {
		requires = []string{"setuptools"}
	}
	args := []string{"run", "--no-project", "--isolated", "--no-python-downloads"}
	for _, requirement := range requires {
		args = append(args, "--with="+requirement)
	}
	args = append(args, "python", "-I", "-B", "-c", backendScript, out, backend, strings.Join(m.pyproject.Texts("build-system.backend-path"), "\n"))
	ctx, cancel := context.WithTimeout(ctx, backendTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := uv.Command(ctx, append(args, m.versionFiles()...)...)
	cmd.Dir, cmd.Stderr = m.dir, &stderr
	if err := cmd.Run(); errors.Is(err, exec.ErrNotFound) {
		return metadata{}, errors.New("uv is not installed (pip install uv)")
	} else if err != nil {
		text := strings.TrimSpace(stderr.String())
		return metadata{}, errors.New(cmp.Or(strings.Trim(text[strings.LastIndexByte(text, '\n')+1:], " ."), err.Error()))
	}
	core, err := os.ReadFile(filepath.Join(out, "result", "METADATA"))
	entryPoints, _ := os.ReadFile(filepath.Join(out, "result", "entry_points.txt")) // optional
	// Hatchling writes entry points only into a wheel.
	return metadata{string(core), cmp.Or(string(entryPoints), m.declaredMetadata().entryPoints)}, err
}
