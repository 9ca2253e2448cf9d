package project

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// Pyproject is the pyproject.toml of a directory. Its Table also has the settings of hatch.toml.
type Pyproject struct {
	Table
	Dir  string
	text string
}

// Load reads the pyproject.toml in dir. A missing file is empty, and so is the result after an error.
func Load(dir string) (Pyproject, error) {
	p := Pyproject{Dir: dir}
	raw, err := os.ReadFile(p.File())
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	p.text = string(raw) // Contains also searches a file that cannot be decoded
	if err == nil {
		err = p.parse(raw)
	}
	if err != nil {
		p.Table = nil
		return p, err
	}
	var hatch map[string]any
	if _, err := toml.DecodeFile(filepath.Join(dir, "hatch.toml"), &hatch); err == nil {
		tool, merged := map[string]any{}, map[string]any{}
		maps.Copy(merged, p.Sub("tool.hatch"))
		maps.Copy(merged, hatch)
		maps.Copy(tool, p.Sub("tool"))
		tool["hatch"] = merged
		p.Table["tool"] = tool
	}
	return p, nil
}

func (p *Pyproject) parse(raw []byte) error {
	text, err := decode.Text(raw)
	if err != nil {
		return err
	}
	p.text = text
	_, err = toml.Decode(text, &p.Table)
	return err
}

// File returns the path of the file.
func (p Pyproject) File() string { return filepath.Join(p.Dir, FileName) }

// Contains reports whether the text of the file matches a pattern, even if it is not valid TOML.
func (p Pyproject) Contains(pattern *regexp.Regexp) bool { return pattern.MatchString(p.text) }

// Decode stores the settings that v has fields for in v. Unlike the methods of Table, it refuses a
// value of another type.
func (p Pyproject) Decode(v any) (toml.MetaData, error) { return toml.Decode(p.text, v) }

// Name returns the name in [project].
func (p Pyproject) Name() string { return p.Text("project.name") }

// IsDynamic reports whether only the build backend knows the dependencies.
func (p Pyproject) IsDynamic() bool {
	return slices.Contains(p.Texts("project.dynamic"), "dependencies")
}

// AllRequirements returns the dependencies, and the requirements of all extras and groups.
func (p Pyproject) AllRequirements() []string {
	lines := p.Texts("project.dependencies")
	for _, key := range []string{"project.optional-dependencies", "dependency-groups"} {
		lines = append(lines, ListOf[string](slices.Collect(maps.Values(p.Sub(key))))...)
	}
	return lines
}

// DeploySettings holds the settings in [tool.coflux] that only a deploy needs. Nodes never decode
// them, so a client may know more of them than its nodes.
type DeploySettings struct {
	Name             string
	Modules, Include stringList
	Packages         *bool // false if the nodes already have the packages
	Requirements     string
	Exclude          []string   `toml:"exclude-packages"`
	Extras           stringList // the optional dependencies to deploy
	ExcludeExtras    stringList `toml:"exclude-extras"`
}

// UsesNodePackages reports whether the project has packages = false.
func (s DeploySettings) UsesNodePackages() bool { return s.Packages != nil && !*s.Packages }

// stringList is a list of strings, which may also be written as a single string.
type stringList []string

func (l *stringList) UnmarshalTOML(value any) error {
	items, isList := value.([]any)
	if !isList {
		items = []any{value}
	}
	for _, item := range items {
		text, isString := item.(string)
		if !isString {
			return fmt.Errorf("%v is not a string: use [\"a\", \"b\"]", item)
		}
		*l = append(*l, text)
	}
	return nil
}

var (
	nameSeparators = regexp.MustCompile(`[-_.]+`)
	leadingName    = regexp.MustCompile(`^\s*([\w.-]*)`)
)

// Normalize returns the canonical form of a package's name (PEP 503).
func Normalize(name string) string {
	return strings.ToLower(nameSeparators.ReplaceAllString(name, "-"))
}

// RequirementName returns the canonical name of the package in a requirement.
func RequirementName(line string) string { return Normalize(leadingName.FindStringSubmatch(line)[1]) }
