package environment

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// pyproject holds the dependency settings of pyproject.toml.
type pyproject struct {
	dir     string
	Project struct {
		Name                  string
		Dependencies, Dynamic []string
		Extras                map[string]any `toml:"optional-dependencies"`
		Python                string         `toml:"requires-python"`
	}
	Groups map[string]any `toml:"dependency-groups"`
	Tool   struct {
		UV struct {
			Workspace     *struct{ Members, Exclude []string }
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
		Hatch  hatchSettings
		Coflux struct {
			Packages     *bool
			Modules      any
			Requirements string
			Exclude      []string `toml:"exclude-packages"`
		}
	}
}

type hatchSettings struct {
	LockEnvs bool `toml:"lock-envs"`
	Envs     struct {
		Default struct {
			Locked                 bool
			Dependencies, Features []string
			Extra                  []string `toml:"extra-dependencies"`
			Groups                 []string `toml:"dependency-groups"`
		}
	}
}

// readPyproject reads the settings of a directory. A missing file means empty settings.
func readPyproject(dir string) (pyproject, error) {
	p := pyproject{dir: dir}
	if _, err := toml.DecodeFile(p.file(), &p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("read %s: %w", p.file(), err)
	}
	_, _ = toml.DecodeFile(filepath.Join(dir, "hatch.toml"), &p.Tool.Hatch) // optional
	return p, nil
}

func (p pyproject) file() string { return filepath.Join(p.dir, "pyproject.toml") }

func (p pyproject) isDynamic() bool { return slices.Contains(p.Project.Dynamic, "dependencies") }

// usesPoetrySyntax reports whether [tool.poetry.dependencies] lists a package.
func (p pyproject) usesPoetrySyntax() bool {
	_, listsPython := p.Tool.Poetry.Dependencies["python"]
	return len(p.Tool.Poetry.Dependencies) > 1 || len(p.Tool.Poetry.Dependencies) == 1 && !listsPython
}

func (p pyproject) hasDependencies() bool {
	return len(p.Project.Dependencies) > 0 || p.isDynamic() || p.usesPoetrySyntax() || len(p.deployedGroups()) > 0
}

// defaultGroups returns the dependency groups that 'uv run' installs.
func (p pyproject) defaultGroups() []string {
	switch setting := p.Tool.UV.DefaultGroups; {
	case setting == "all":
		return slices.Sorted(maps.Keys(p.Groups))
	case setting != nil:
		return listOf[string](setting)
	case len(listOf[any](p.Groups["dev"]))+len(p.Tool.UV.Dev) > 0:
		return []string{"dev"}
	}
	return nil
}

// deployedGroups returns the dependency groups that 'uv run --no-dev' installs.
func (p pyproject) deployedGroups() []string {
	return slices.DeleteFunc(p.defaultGroups(), func(name string) bool { return name == "dev" })
}

// listOf returns the items of type T in a TOML value, which may be an array or a single item.
func listOf[T any](value any) (items []T) {
	switch value := value.(type) {
	case []T:
		return value
	case []any:
		for _, item := range value {
			items = append(items, listOf[T](item)...)
		}
	case T:
		items = append(items, value)
	}
	return items
}

var (
	nameSeparators = regexp.MustCompile(`[-_.]+`)
	// requirementStart matches the name and the extras of a requirement.
	requirementStart = regexp.MustCompile(`^\s*([\w.-]*)\s*(\[[^\]]*\])?`)
)

// normalize returns the canonical form of a package's name (PEP 503).
func normalize(name string) string {
	return strings.ToLower(nameSeparators.ReplaceAllString(name, "-"))
}

func requirementName(line string) string {
	return normalize(requirementStart.FindStringSubmatch(line)[1])
}
