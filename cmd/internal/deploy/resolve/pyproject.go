package resolve

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// pyproject holds the dependency settings of pyproject.toml.
type pyproject struct {
	project.Pyproject `toml:"-"`

	Project struct {
		Name         string
		Dependencies []string
		Extras       map[string]any `toml:"optional-dependencies"`
		Python       string         `toml:"requires-python"`
	}
	Groups map[string]any `toml:"dependency-groups"`
	Tool   struct {
		UV struct {
			Sources       map[string]any
			Package       *bool
			DefaultGroups any   `toml:"default-groups"`
			Dev           []any `toml:"dev-dependencies"`
			Overrides     []any `toml:"override-dependencies"`
			Constraints   []any `toml:"constraint-dependencies"`
		}
		Poetry struct {
			Dependencies map[string]any
			Dev          map[string]any `toml:"dev-dependencies"`
			Group        map[string]struct{ Optional bool }
			Source       []struct{ Name, URL, Priority string }
		}
		PDM struct {
			Dev        map[string]any `toml:"dev-dependencies"`
			Source     []struct{ Name, URL, Type string }
			Resolution struct {
				Overrides map[string]string
				Excludes  []string
			}
		}
		Coflux project.DeploySettings
	}
}

// readPyproject reads the settings of a directory. A missing file means empty settings.
func readPyproject(dir string) (pyproject, error) {
	loaded, err := project.Load(dir)
	p, decodeErr := decodePyproject(loaded)
	if err = cmp.Or(err, decodeErr); err != nil {
		return p, fmt.Errorf("read %s: %w", p.File(), err)
	}
	return p, nil
}

func decodePyproject(loaded project.Pyproject) (pyproject, error) {
	p := pyproject{Pyproject: loaded}
	_, err := loaded.Decode(&p)
	return p, err
}

// usesPoetrySyntax reports whether [tool.poetry.dependencies] lists a package.
func (p pyproject) usesPoetrySyntax() bool {
	_, listsPython := p.Tool.Poetry.Dependencies["python"]
	return len(p.Tool.Poetry.Dependencies) > 1 || len(p.Tool.Poetry.Dependencies) == 1 && !listsPython
}

func (p pyproject) hasDependencies() bool {
	listed := len(p.Project.Dependencies) + len(p.deployedGroups())
	if p.Project.Name != "" { // otherwise the extras are in a file of setuptools
		listed += len(p.Tool.Coflux.Extras)
	}
	return listed > 0 || p.IsDynamic() || p.usesPoetrySyntax()
}

// defaultGroups returns the dependency groups that 'uv run' installs.
func (p pyproject) defaultGroups() []string {
	switch setting := p.Tool.UV.DefaultGroups; {
	case setting == "all":
		return slices.Sorted(maps.Keys(p.Groups))
	case setting != nil:
		return project.ListOf[string](setting)
	case len(project.ListOf[any](p.Groups["dev"]))+len(p.Tool.UV.Dev) > 0:
		return []string{"dev"}
	}
	return nil
}

// deployedGroups returns the dependency groups that 'uv run --no-dev' installs.
func (p pyproject) deployedGroups() []string {
	return slices.DeleteFunc(p.defaultGroups(), func(name string) bool { return name == "dev" })
}

// requirementStart matches the name and the extras of a requirement.
var requirementStart = regexp.MustCompile(`^\s*([\w.-]*)\s*(\[[^\]]*\])?`)
