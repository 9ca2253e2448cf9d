package environment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// This file handles other tools' dependency files. It reads the files of Poetry and pipenv, and
// dependencies that can be determined only by building the project. For other formats, the error
// names the command that generates a requirements.txt.

// pyproject holds the dependency settings of pyproject.toml.
type pyproject struct {
	Project struct {
		Dependencies, Dynamic []string
		Python                string `toml:"requires-python"`
	}
	Tool struct {
		Poetry struct{ Dependencies map[string]any }
		Coflux struct {
			Packages     *bool
			Requirements string
			Exclude      []string `toml:"exclude-packages"`
		}
	}
}

// Readers for dependency formats that uv does not read itself.
const (
	readerPoetry = "poetry"
	readerBuild  = "build"
	readerPipenv = "pipenv"
)

var installRequires = regexp.MustCompile(`(?m)^[^#\n]*\binstall_requires\s*=`)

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

// findForeign searches for dependencies in the files of other tools. It returns nil if there are
// none.
func findForeign(dir string, p pyproject) (*Source, error) {
	read := func(name string) string {
		text, _ := decode.File(filepath.Join(dir, name)) // the tool that owns the file reports read errors
		return text
	}
	// The patterns match the files that can declare dependencies.
	source := func(from, reader string, patterns ...string) *Source {
		var text strings.Builder
		for _, pattern := range patterns {
			found, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
			for _, name := range found {
				text.WriteString(read(name))
			}
		}
		s := newSource(dir, from, p.Project.Python, []byte(text.String()))
		s.reader = reader
		return s
	}
	buildSource := func(from string) *Source {
		return source(from, readerBuild, "pyproject.toml", "setup.cfg", "setup.py", "*.txt", "*.in", "requirements/*")
	}
	_, listsPython := p.Tool.Poetry.Dependencies["python"]
	switch {
	case len(p.Tool.Poetry.Dependencies) > 1 || len(p.Tool.Poetry.Dependencies) == 1 && !listsPython:
		from := "pyproject.toml"
		if read("poetry.lock") != "" {
			from = "poetry.lock"
		}
		return source(from, readerPoetry, "pyproject.toml", "poetry.lock"), nil
	case slices.Contains(p.Project.Dynamic, "dependencies"):
		return buildSource("pyproject.toml"), nil
	case installRequires.MatchString(read("setup.py")):
		return buildSource("setup.py"), nil
	case installRequires.MatchString(read("setup.cfg")):
		return buildSource("setup.cfg"), nil
	case read("Pipfile.lock") != "":
		return source("Pipfile.lock", readerPipenv, "Pipfile.lock"), nil
	}
	for _, file := range unsupportedFiles {
		if _, err := os.Stat(filepath.Join(dir, file.File)); err == nil {
			return nil, &file
		}
	}
	return nil, nil
}

// poetryScript translates Poetry's requirements with Poetry's own library.
const poetryScript = `import json, sys
from poetry.core.factory import Factory
package = Factory().create_poetry(sys.argv[1]).package
print(json.dumps({"requires": [dep.to_pep_508() for dep in package.requires if not dep.is_optional()], "python": str(package.python_constraint)}))`

// readForeign reads project dependencies that uv does not read itself. Files that uv needs for them
// are written to outDir.
func (s *Source) readForeign(ctx context.Context, t uvTool, outDir string) (r request, locked map[string]bool, err error) {
	switch s.reader {
	case readerBuild:
		wheel, err := t.build(ctx, s.dir, outDir)
		if err != nil {
			err = fmt.Errorf("the packages can be determined only by building the project: %w; or list them in requirements.txt", err)
		}
		return request{text: filepath.ToSlash(wheel), projectWheel: wheel}, nil, err
	case readerPipenv:
		return s.readPipfileLock()
	}
	out, err := t.run(ctx, "", "run", "--no-project", "--isolated", "--no-python-downloads", "--with", "poetry-core", "python", "-c", poetryScript, s.dir)
	if err != nil {
		return r, nil, err
	}
	var parsed struct {
		Requires []string
		Python   string
	}
	if err := json.Unmarshal(out, &parsed); err != nil {
		return r, nil, fmt.Errorf("poetry-core did not list the packages: %w", err)
	}
	if parsed.Python != "*" {
		s.requiresPython = parsed.Python
	}
	r.text = strings.Join(parsed.Requires, "\n")
	var lock struct {
		Package []struct {
			Name, Version string
			Files         []struct{ Hash string }
		}
	}
	if _, err := toml.DecodeFile(filepath.Join(s.dir, "poetry.lock"), &lock); errors.Is(err, fs.ErrNotExist) {
		return r, nil, nil
	} else if err != nil {
		return r, nil, fmt.Errorf("read poetry.lock: %w", err)
	}
	locked, versions := map[string]bool{}, map[string][]string{}
	for _, p := range lock.Package {
		versions[p.Name] = append(versions[p.Name], p.Version)
		for _, file := range p.Files {
			locked[strings.TrimPrefix(file.Hash, "sha256:")] = true
		}
	}
	var pins strings.Builder
	for name, all := range versions {
		if len(all) == 1 { // multiple versions are for different Python versions
			fmt.Fprintf(&pins, "%s==%s\n", name, all[0])
		}
	}
	file := filepath.Join(outDir, "poetry.lock.txt")
	r.args = []string{"--constraints", file}
	return r, locked, os.WriteFile(file, []byte(pins.String()), 0o600)
}

// readPipfileLock reads Pipfile.lock, which lists every package with its version.
func (s *Source) readPipfileLock() (r request, locked map[string]bool, err error) {
	text, err := decode.File(filepath.Join(s.dir, s.From))
	if err != nil {
		return r, nil, err
	}
	var lock struct {
		Default map[string]struct {
			Version, Markers, Path, Git string
			Extras, Hashes              []string
		}
	}
	if err := json.Unmarshal([]byte(text), &lock); err != nil {
		return r, nil, err
	}
	locked = map[string]bool{}
	var lines strings.Builder
	for name, p := range lock.Default {
		if p.Version == "" {
			return r, nil, fmt.Errorf("%s comes from %s, but only registry packages are supported: build a wheel for it", name, cmp.Or(p.Path, p.Git, "elsewhere"))
		}
		fmt.Fprintf(&lines, "%s[%s]%s ; %s\n", name, strings.Join(p.Extras, ","), p.Version, cmp.Or(p.Markers, "python_version >= '3'"))
		for _, hash := range p.Hashes {
			locked[strings.TrimPrefix(hash, "sha256:")] = true
		}
	}
	return request{text: lines.String(), args: []string{"--no-deps"}}, locked, nil
}
