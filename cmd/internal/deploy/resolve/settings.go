package resolve

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// registryKeys are the settings of 'uv pip' that say where packages are.
var registryKeys = []string{"index", "index-url", "extra-index-url", "find-links", "no-index", "index-strategy", "keyring-provider"}

// withoutPipSettings returns the options that make uv ignore the project's [tool.uv.pip], except for
// its registries. uv has no such option, so they select a copy of the settings in workDir.
func (s *Source) withoutPipSettings(workDir string) ([]string, error) {
	root := s.workspace.root
	settings, name := table(root.Sub("tool.uv")), project.FileName
	if file := filepath.Join(root.Dir, "uv.toml"); root.Dir != "" && exists(file) {
		settings, name = nil, "uv.toml"
		_, _ = toml.DecodeFile(file, &settings) // uv reports the error
	}
	pip := subtable(settings, "pip")
	registries := pick(pip, registryKeys...)
	if len(registries) == len(pip) {
		return nil, nil
	}
	settings = withAbsolutePaths(root.Dir, settings)
	settings["pip"] = withAbsolutePaths(root.Dir, registries)
	delete(settings, "workspace")
	delete(settings, "sources")
	if name == project.FileName {
		settings = table{"tool": table{"uv": settings}}
	}
	text, err := toml.Marshal(settings)
	if err != nil {
		return nil, err
	}
	file, err := writeTemp(workDir, name, string(text))
	return []string{"--project", filepath.Dir(file)}, err
}

// withAbsolutePaths returns a copy of uv's settings in which no location is relative to dir.
func withAbsolutePaths(dir string, settings table) table {
	var convert func(value any) any
	convert = func(value any) any {
		switch value := value.(type) {
		case string:
			if strings.Contains(value, "://") {
				return value
			}
			return absPath(dir, value)
		case table:
			return withAbsolutePaths(dir, value)
		}
		var items []any
		for _, item := range project.ListOf[table](value) {
			items = append(items, convert(item))
		}
		for _, item := range project.ListOf[string](value) {
			items = append(items, convert(item))
		}
		return items
	}
	settings = maps.Clone(settings)
	for key, value := range settings {
		if slices.Contains([]string{"index", "url", "index-url", "extra-index-url", "find-links", "cache-dir"}, key) {
			settings[key] = convert(value)
		}
	}
	return settings
}
