// Package project reads a Python project's pyproject.toml: our settings, the workspace that it
// belongs to, and the tables of other tools.
package project

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// FileName is the name of the file that holds a project's settings.
const FileName = "pyproject.toml"

// LayoutFile is the name of the generated file that describes how a project is imported.
const LayoutFile = ".coflux-layout.json"

// Settings holds the import settings in the [tool.coflux] table. The zero value has the defaults.
type Settings struct {
	Dir     string   // the directory of pyproject.toml; "" if no file has any of these settings
	Setup   string   // "module:function", called before the project's modules are imported
	Secrets []string // the names of the secrets that imports can read, sorted
	// AllowImportCalls lets an import call tasks and workflows.
	AllowImportCalls bool
	// KeepQueuedRuns leaves runs that have not started on their code and variables.
	KeepQueuedRuns bool
	// KeepWaitingProcess makes durable workflows keep their processes in long waits.
	KeepWaitingProcess bool
	// WorkingDirectory is "project" if executions start in a copy of Dir, or else "".
	WorkingDirectory string

	given []string // the keys that the file sets
}

// Keys lists the keys of these settings.
var Keys = []string{"setup", "secrets", "import-calls", "queued-runs", "release-waiting", "working-directory"}

// SetupModule returns the module of the setup function, or "".
func (s Settings) SetupModule() string {
	module, _, _ := strings.Cut(s.Setup, ":")
	return module
}

// NeedsSetup reports whether the project has a setup function or secrets.
func (s Settings) NeedsSetup() bool { return s.Setup != "" || len(s.Secrets) > 0 }

// Equal reports whether two settings are the same.
func (s Settings) Equal(other Settings) bool {
	return s.Dir == other.Dir && s.Setup == other.Setup && slices.Equal(s.Secrets, other.Secrets) &&
		s.AllowImportCalls == other.AllowImportCalls && s.KeepQueuedRuns == other.KeepQueuedRuns &&
		s.KeepWaitingProcess == other.KeepWaitingProcess && s.WorkingDirectory == other.WorkingDirectory
}

// ErrUnreadable is wrapped by the error for a file that cannot be read or parsed, unless the file
// appears to have one of the settings. Such a file may be meant only for other tools.
var ErrUnreadable = errors.New("its settings are ignored")

const dottedName = `[\p{L}_][\p{L}\p{N}_]*(\.[\p{L}_][\p{L}\p{N}_]*)*`

var (
	setupValue = regexp.MustCompile(`^` + dottedName + `:` + dottedName + `$`)
	secretName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	hasSetting = regexp.MustCompile(`(?ms)^\s*\[tool\.coflux\b.*^\s*(` + strings.Join(Keys, "|") + `)\s*=`)
)

// Find returns the settings of the first directory that has any. A directory named src also stands
// for its parent.
func Find(dirs ...string) (Settings, error) {
	for _, dir := range Candidates(dirs...) {
		if s, err := Read(dir); err != nil || s.Dir != "" {
			return s, err
		}
	}
	return Settings{}, nil
}

// Candidates returns the directories that Find reads, in order.
func Candidates(dirs ...string) []string {
	var candidates []string
	for _, dir := range dirs {
		if candidates = append(candidates, dir); filepath.Base(dir) == "src" {
			candidates = append(candidates, filepath.Dir(dir))
		}
	}
	return candidates
}

// ModuleDirs returns the directory of a search path that holds a module. For any other module, such
// as an installed one, it returns the whole path. A path that ends with a generated layout
// belongs to a single project, whose directory comes first.
func ModuleDirs(module string, path []string) []string {
	if len(path) > 1 {
		if _, err := os.Stat(filepath.Join(path[len(path)-1], LayoutFile)); err == nil {
			return path[:1]
		}
	}
	top, _, _ := strings.Cut(module, ".")
	for _, name := range []string{module, top} {
		if i := slices.IndexFunc(path, func(dir string) bool { return HasModule(dir, name) }); i >= 0 {
			return path[i : i+1]
		}
	}
	return path
}

// HasModule reports whether a directory has the file of a module, or the directory of a package
// with Python files.
func HasModule(dir, module string) bool {
	if module == "" {
		return false
	}
	name := filepath.Join(dir, strings.ReplaceAll(module, ".", "/"))
	if _, err := os.Stat(name + ".py"); err == nil {
		return true
	}
	entries, _ := os.ReadDir(name)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ".py") })
}

// Read returns the settings in the pyproject.toml of a directory. A missing file has none.
func Read(dir string) (Settings, error) {
	file := filepath.Join(dir, FileName)
	if info, err := os.Stat(dir); err == nil && !info.IsDir() { // such as a zip file on the search path
		return Settings{}, nil
	}
	p, err := Load(dir)
	var document struct {
		Tool struct {
			Coflux struct {
				Setup, Secrets   any
				ImportCalls      any `toml:"import-calls"`
				QueuedRuns       any `toml:"queued-runs"`
				ReleaseWaiting   any `toml:"release-waiting"`
				WorkingDirectory any `toml:"working-directory"`
			}
		}
	}
	var meta toml.MetaData
	if err == nil {
		meta, err = p.Decode(&document)
	}
	if err != nil && p.Contains(hasSetting) {
		return Settings{}, fmt.Errorf("cannot read %s: %w", file, err)
	}
	if err != nil {
		return Settings{}, fmt.Errorf("cannot read %s, so %w: %w", file, ErrUnreadable, err)
	}
	var s Settings
	table := document.Tool.Coflux
	if table.Setup != nil {
		if s.Setup, _ = table.Setup.(string); !setupValue.MatchString(s.Setup) {
			return Settings{}, fmt.Errorf(`%s has an invalid setup %#v in [tool.coflux]: name a module and a function, such as setup = "shop.config:setup"`, file, table.Setup)
		}
	}
	switch table.ImportCalls {
	case nil, "error":
	case "allow", "warn":
		s.AllowImportCalls = true
	default:
		const format = `%s has an invalid import-calls %#v in [tool.coflux]: use "error" or "allow"`
		return Settings{}, fmt.Errorf(format, file, table.ImportCalls)
	}
	switch table.QueuedRuns {
	case nil, "latest":
	case "keep":
		s.KeepQueuedRuns = true
	default:
		return Settings{}, fmt.Errorf(`%s has an invalid queued-runs %#v in [tool.coflux]: use "latest", or "keep" so that queued runs keep their version`, file, table.QueuedRuns)
	}
	if s.WorkingDirectory, _ = table.WorkingDirectory.(string); table.WorkingDirectory != nil && s.WorkingDirectory != "project" {
		return Settings{}, fmt.Errorf(`%s has an invalid working-directory %#v in [tool.coflux]: use "project", or remove it so that executions start in an empty directory`, file, table.WorkingDirectory)
	}
	switch table.ReleaseWaiting {
	case nil, true:
	case false:
		s.KeepWaitingProcess = true
	default:
		return Settings{}, fmt.Errorf(`%s has an invalid release-waiting %#v in [tool.coflux]: use true or false, without quotes`, file, table.ReleaseWaiting)
	}
	items, isList := table.Secrets.([]any)
	if !isList && table.Secrets != nil {
		items = []any{table.Secrets}
	}
	for _, item := range items {
		name, _ := item.(string)
		if !secretName.MatchString(name) {
			return Settings{}, fmt.Errorf(`%s has an invalid secret name %#v in [tool.coflux]: list the names of environment variables, such as secrets = ["DATABASE_URL"]`, file, item)
		}
		s.Secrets = append(s.Secrets, name)
	}
	slices.Sort(s.Secrets)
	s.Secrets = slices.Compact(s.Secrets)
	for _, key := range slices.Concat(Keys, []string{EditionKey}) {
		if meta.IsDefined("tool", "coflux", key) {
			s.given = append(s.given, key)
		}
	}
	if len(s.given) > 0 || !s.Equal(Settings{}) { // the decoder ignores the case of keys
		s.Dir = dir
	}
	return s, nil
}
