package resolve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// lockState says whether a lock file matches the declarations from which it was generated.
type lockState int

const (
	lockUnchecked lockState = iota
	lockCurrent
	lockOutdated
)

// uvOutdated matches the errors that mean that uv has not accepted its lock file.
var uvOutdated = regexp.MustCompile(`needs\s+to\s+be\s+updated|No\s+solution\s+found|Unable\s+to\s+find\s+lockfile`)

// CheckLock asks uv whether uv.lock is current, unless it has done so already. The lock files of the
// other tools have a hash of their declarations instead.
func (s *Source) CheckLock(ctx context.Context) {
	l := s.lock
	if l == nil || l.name != uvLock || l.state != lockUnchecked || l.checkError != nil {
		return
	}
	if frozen, _ := strconv.ParseBool(os.Getenv("UV_FROZEN")); frozen { // 'uv run' would use it too
		l.checkError = errors.New("UV_FROZEN is set")
		return
	}
	switch _, err := (uvTool{dir: s.dir}).run(ctx, "", "lock", "--locked", "--no-python-downloads"); {
	case err == nil:
		l.state = lockCurrent
	case uvOutdated.MatchString(err.Error()):
		l.state, s.Lock = lockOutdated, hashOf([]byte(s.Lock+"outdated"))
	default:
		l.checkError = err
	}
}

// stateOf compares a recorded hash with those that the versions of its tool compute.
func stateOf(recorded string, computed []string) lockState {
	switch {
	case recorded == "" || len(computed) == 0:
		return lockUnchecked
	case slices.Contains(computed, recorded):
		return lockCurrent
	}
	return lockOutdated
}

type table = map[string]any

func subtable(t table, keys ...string) table {
	for _, key := range keys {
		t, _ = t[key].(table)
	}
	return t
}

// pick returns the entries of t that have one of the keys.
func pick(t table, keys ...string) table {
	t = maps.Clone(t)
	maps.DeleteFunc(t, func(key string, _ any) bool { return !slices.Contains(keys, key) })
	return t
}

// poetryHashes returns the content-hash of Poetry 2.3, and those of older versions, which do not
// cover [dependency-groups] or, before 2.0, [project].
func poetryHashes(dir string) (hashes []string) {
	loaded, _ := project.Load(dir) // Find reports the error
	file := table(loaded.Table)
	declared := pick(subtable(file, "project"), "requires-python", "dependencies", "optional-dependencies")
	poetry := pick(subtable(file, "tool", "poetry"), "dependencies", "source", "extras", "dev-dependencies", "group")
	for _, groups := range []table{subtable(file, "dependency-groups"), nil} {
		content := table{"project": declared, "dependency-groups": groups, "tool": table{"poetry": poetry}}
		maps.DeleteFunc(content, func(key string, _ any) bool { return len(subtable(content, key)) == 0 })
		hashes = append(hashes, hashJSON(content, " "))
	}
	if declared["dependencies"] == nil {
		content := table{"dependencies": nil, "source": nil, "extras": nil, "dev-dependencies": nil}
		maps.Copy(content, poetry)
		hashes = append(hashes, hashJSON(content, " "))
	}
	return hashes
}

// pdmHashes returns the content_hash of current and older versions of PDM, or nil if the project
// uses a feature with other rules.
func pdmHashes(dir string) []string {
	loaded, _ := project.Load(dir) // Find reports the error
	file := table(loaded.Table)
	pdm := subtable(file, "tool", "pdm")
	resolution, groups := subtable(pdm, "resolution"), table{}
	if pdm["workspace"] != nil || resolution["lock_inputs"] != nil {
		return nil
	}
	for _, t := range []table{subtable(file, "dependency-groups"), subtable(pdm, "dev-dependencies")} {
		for name, list := range t {
			groups[project.Normalize(name)] = slices.Concat(project.ListOf[any](groups[project.Normalize(name)]), project.ListOf[any](list))
		}
	}
	content := table{"sources": project.ListOf[table](pdm["source"]), "dev-dependencies": groups, "dependencies": []any{}, "optional-dependencies": table{}, "requires-python": ""}
	maps.Copy(content, pick(subtable(file, "project"), "dependencies", "optional-dependencies", "requires-python"))
	older := maps.Clone(content)
	content["resolution"], older["overrides"] = resolution, subtable(resolution, "overrides")
	return []string{hashJSON(content, " "), hashJSON(older, " ")}
}

// pipenvHashes returns the hash of a Pipfile with and without normalized names, or nil if there is
// no Pipfile.
func pipenvHashes(dir string) (hashes []string) {
	var file table
	if _, err := toml.DecodeFile(filepath.Join(dir, "Pipfile"), &file); err != nil || file == nil {
		return nil
	}
	sources := file["source"]
	if sources == nil {
		sources = []table{{"name": "pypi", "url": "https://pypi.org/simple", "verify_ssl": true}}
	}
	for _, rename := range []func(string) string{project.Normalize, strings.Clone} {
		category := func(name string) table {
			packages := table{}
			for key, value := range subtable(file, name) {
				packages[rename(key)] = value
			}
			return packages
		}
		content := table{"_meta": table{"sources": sources, "requires": subtable(file, "requires")}, "default": category("packages"), "develop": category("dev-packages")}
		for name := range file {
			if !slices.Contains([]string{"source", "packages", "dev-packages", "requires", "pipenv", "scripts", "pipfile", "default", "develop"}, name) {
				content[name] = category(name)
			}
		}
		hashes = append(hashes, hashJSON(content, ""))
	}
	return hashes
}

func hashJSON(value any, space string) string { return hashOf([]byte(pythonJSON(value, space))) }

// pythonJSON encodes a TOML value like Python's json.dumps(sort_keys=True), with space after each
// separator.
func pythonJSON(value any, space string) string {
	var items []string
	switch value := value.(type) {
	case table:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			items = append(items, pythonJSON(key, space)+":"+space+pythonJSON(value[key], space))
		}
		return "{" + strings.Join(items, ","+space) + "}"
	case []table:
		for _, item := range value {
			items = append(items, pythonJSON(item, space))
		}
	case []any:
		for _, item := range value {
			items = append(items, pythonJSON(item, space))
		}
	default:
		var text, ascii strings.Builder
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(value) // only NaN and infinity fail, which no declaration has
		for _, unit := range utf16.Encode([]rune(strings.TrimSpace(text.String()))) {
			if unit < 0x7f {
				ascii.WriteByte(byte(unit))
			} else {
				fmt.Fprintf(&ascii, `\u%04x`, unit)
			}
		}
		return ascii.String()
	}
	return "[" + strings.Join(items, ","+space) + "]"
}
