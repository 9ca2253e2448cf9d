package resolve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// addDeclarations adds the dependencies that the project declares, and its tool's settings.
func (s *Source) addDeclarations(ctx context.Context, t uvTool, r *request) (err error) {
	switch s.format {
	case formatScript:
		r.args = append(r.args, s.From)
	case formatPoetry:
		err = s.addPoetry(ctx, t, r)
	case formatBuild:
		if r.projectWheel, err = s.buildMetadata(ctx, r); err != nil {
			return fmt.Errorf("the packages can be determined only by building the project: %w; or list them in requirements.txt", err)
		}
		r.text = filepath.ToSlash(r.projectWheel)
		if extras := s.projects[0].Tool.Coflux.Extras; len(extras) > 0 {
			r.text += "[" + strings.Join(extras, ",") + "]"
		}
	default:
		for _, p := range s.projects {
			err = errors.Join(err, r.addProject(p))
		}
		r.args = append(r.args, s.projects[0].extraOptions()...)
	}
	p := s.projects[0]
	for _, group := range p.deployedGroups() {
		r.args = append(r.args, "--group", p.File()+":"+group)
	}
	if err != nil || s.lock != nil && s.lock.tool == "uv" {
		return err
	}
	r.addPoetrySources(p)
	return r.addPDMSettings(p)
}

// buildMetadata builds the project, and returns the path of its wheel. Only the requirements in it are
// used, so it is named like one for any platform.
func (s *Source) buildMetadata(ctx context.Context, r *request) (string, error) {
	tools, err := r.builder.toolchain(ctx, r.target)
	if err != nil {
		return "", err
	}
	file, err := uvTool{dir: s.dir, python: tools.tool.python}.build(ctx, s.dir, r.workDir)
	if err != nil {
		return "", err
	}
	renamed := filepath.Join(filepath.Dir(file), parseTags(filepath.Base(file)).stem+"-py3-none-any.whl")
	return renamed, os.Rename(file, renamed)
}

// addPoetrySources adds the registries in which Poetry may look for any package.
func (r *request) addPoetrySources(p pyproject) {
	for _, source := range p.Tool.Poetry.Source {
		if source.Priority != "explicit" && source.Priority != "supplemental" {
			r.addIndex(namedIndex{source.Name, source.URL})
		}
	}
	prefersPyPI := len(r.indexes) == 0 && os.Getenv("UV_INDEX") == ""
	for _, source := range p.Tool.Poetry.Source {
		if source.Priority == "supplemental" {
			r.addIndex(namedIndex{source.Name, source.URL})
		}
	}
	if prefersPyPI && len(r.indexes) > 0 { // uv asks PyPI last, so an old copy would hide its packages
		r.searchAllIndexes()
	}
}

// addProject adds a pyproject.toml that uv reads itself.
func (r *request) addProject(p pyproject) (err error) {
	const hatchRoot = "{root:uri}"
	file := p.File()
	if strings.Contains(fmt.Sprint(p.Project.Dependencies, p.Project.Extras), hatchRoot) {
		file, err = writeTemp(r.workDir, "pyproject.toml", strings.ReplaceAll(string(readOptional(file)), hatchRoot, fileURL(p.Dir)))
	}
	if len(p.Project.Dependencies)+len(p.Tool.Coflux.Extras) > 0 || p.IsDynamic() {
		r.args = append(r.args, file)
	}
	return err
}

func (r *request) addPDMSources(p pyproject) {
	for _, source := range p.Tool.PDM.Source {
		if source.Type == "find_links" {
			r.text += "\n--find-links " + source.URL
		} else {
			r.addIndex(namedIndex{source.Name, source.URL})
		}
	}
}

func (r *request) addPDMSettings(p pyproject) error {
	r.addPDMSources(p)
	var overrides []string
	for name, version := range p.Tool.PDM.Resolution.Overrides {
		if strings.Contains(version, "://") {
			name += " @ "
		} else if !strings.ContainsAny(version, "<=>") {
			name += "=="
		}
		overrides = append(overrides, name+version)
	}
	return errors.Join(r.addList("--overrides", overrides), r.addList("--excludes", p.Tool.PDM.Resolution.Excludes))
}

// poetryScript translates Poetry's requirements with Poetry's own library.
const poetryScript = `import json, pathlib, sys
from poetry.core.factory import Factory
package = Factory().create_poetry(pathlib.Path(sys.argv[1])).package
main = package.dependency_group("main")
selected = {dep.name for extra in sys.argv[2:] for dep in package.extras.get(extra, ())}
requires = [{"line": dep.to_pep_508(with_extras=False), "source": dep.source_name}
            for dep in getattr(main, "dependencies_for_locking", main.dependencies)
            if not dep.is_optional() or dep.name in selected]
print(json.dumps({"requires": requires}))`

// addPoetry adds the dependencies in Poetry's own syntax.
func (s *Source) addPoetry(ctx context.Context, t uvTool, r *request) error {
	extras, _ := s.projects[0].deployedExtras("")
	args := []string{"run", "--no-project", "--isolated", "--no-python-downloads", "--with", "poetry-core"}
	out, err := t.run(ctx, "", slices.Concat(args, []string{"python", "-I", "-c", poetryScript, s.dir}, extras)...)
	if err != nil {
		return err
	}
	var parsed struct {
		Requires []struct{ Line, Source string }
	}
	if err := json.Unmarshal(out, &parsed); err != nil {
		return fmt.Errorf("poetry-core did not list the packages: %w", err)
	}
	for i, dependency := range parsed.Requires {
		r.text += dependency.Line + "\n"
		for _, source := range s.projects[0].Tool.Poetry.Source {
			if strings.EqualFold(source.Name, dependency.Source) && source.URL != "" {
				err = errors.Join(err, r.assignIndex(i, dependency.Line, namedIndex{source.Name, source.URL}))
			}
		}
	}
	return err
}

// assignIndex takes the nth requirement from one registry, which only a pyproject.toml can express.
func (r *request) assignIndex(n int, requirement string, index namedIndex) error {
	if os.Getenv("UV_OFFLINE") != "" { // the wheels are in a directory
		return nil
	}
	name := invalidEnvChars.ReplaceAllString(index.Name, "-")
	text, err := toml.Marshal(table{
		"project": table{"name": fmt.Sprint("poetry-dependency-", n), "version": "0", "dependencies": []string{requirement}},
		"tool": table{"uv": table{
			"sources": table{project.RequirementName(requirement): table{"index": name}},
			"index":   []table{{"name": name, "url": index.URL, "explicit": true}},
		}},
	})
	if err != nil {
		return err
	}
	file, err := writeTemp(r.workDir, "pyproject.toml", string(text))
	r.args = append(r.args, file)
	return err
}
