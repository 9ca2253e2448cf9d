package resolve

import (
	"cmp"
	"context"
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

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// toolTimeout limits the time for which a tool is asked where its environment is.
const toolTimeout = 20 * time.Second

// Venv is the virtual environment in which the project runs on this machine. It is empty if there is
// none.
type Venv struct {
	name     string            // for messages
	python   string            // its release, such as 3.11 or 3.14t
	packages map[string]string // the versions of those from a registry, by name
	// mayBeBuilt holds those of the packages whose wheels may have been built on this machine.
	mayBeBuilt map[string]string
}

// FindVenv returns the virtual environment of the project in dir. The Source may be nil.
func FindVenv(ctx context.Context, dir string, s *Source) Venv {
	p, _ := project.Load(realPath(dir)) // Find reports the error
	owners := []string{p.Dir}
	if s != nil && s.dir != "" {
		owners = append(owners, s.dir, s.workspace.root.Dir)
	}
	for _, owner := range owners {
		for _, name := range []string{cmp.Or(os.Getenv("UV_PROJECT_ENVIRONMENT"), ".venv"), "venv", "env"} {
			if v := readVenv(p.Dir, absPath(owner, name)); v.python != "" {
				return v
			}
		}
	}
	if v := readVenv(p.Dir, toolVenv(ctx, p)); v.python != "" {
		return v
	}
	active := os.Getenv("VIRTUAL_ENV")
	if active == "" && os.Getenv("CONDA_DEFAULT_ENV") != "base" {
		active = os.Getenv("CONDA_PREFIX")
	}
	// It may belong to another project, or only to this program.
	if v := readVenv(p.Dir, active); isInside(p.Dir, realPath(active)) || v.hasAll(s.declaredNames()) {
		return v
	}
	return Venv{}
}

// toolVenv asks the project's tool for an environment that it keeps elsewhere. It returns "" if there
// is none.
func toolVenv(ctx context.Context, p project.Pyproject) string {
	var args []string
	switch {
	case p.Get("tool.poetry") != nil || exists(filepath.Join(p.Dir, poetryLock)):
		args = []string{"poetry", "env", "info", "--path"}
	case exists(filepath.Join(p.Dir, "Pipfile")):
		args = []string{"pipenv", "--venv"}
	case exists(filepath.Join(p.Dir, ".pdm-python")):
		python := strings.TrimSpace(string(readOptional(filepath.Join(p.Dir, ".pdm-python"))))
		if dir := filepath.Dir(filepath.Dir(python)); exists(filepath.Join(dir, "pyvenv.cfg")) {
			return dir
		}
		return ""
	case p.Get("tool.hatch.envs") != nil:
		args = []string{"hatch", "env", "find"}
	default:
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = p.Dir, time.Second
	out, _ := cmd.Output() // the tool or its environment may be missing
	text := strings.TrimSpace(string(out))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

var (
	libRelease    = regexp.MustCompile(`^lib/python(3\.(?:[5-9]|\d\d)t?)/`)
	localTag      = regexp.MustCompile(`(?m)^Tag: \S+-(any|linux_\w+)\s*$`)
	configRelease = regexp.MustCompile(`(?m)^version(?:_info)?\s*=\s*(\d+\.\d+)`)
)

// readVenv reads the environment in dir, without running it.
func readVenv(projectDir, dir string) (v Venv) {
	if !filepath.IsAbs(dir) {
		return v
	}
	root := os.DirFS(dir)
	site := "Lib/site-packages" // as on Windows
	if match := configRelease.FindSubmatch(readOptional(filepath.Join(dir, "pyvenv.cfg"))); match != nil {
		v.python = string(match[1])
	}
	configured := v.python
	sites, _ := fs.Glob(root, "lib/python3.*/site-packages") // the patterns are valid
	for _, found := range sites {
		// An environment that was created again may have the directory of its earlier Python.
		if match := libRelease.FindStringSubmatch(found); match != nil && strings.HasPrefix(match[1], configured) {
			site, v.python = found, match[1]
		}
	}
	v.name, v.packages = dir, map[string]string{}
	v.mayBeBuilt = map[string]string{}
	if isInside(projectDir, dir) {
		v.name = relPath(projectDir, dir)
	}
	infos, _ := fs.Glob(root, site+"/*-*.dist-info")
	for _, info := range infos {
		if !exists(filepath.Join(dir, info, "direct_url.json")) || exists(filepath.Join(dir, "conda-meta")) {
			name, version := splitWheelName(strings.TrimSuffix(path.Base(info), ".dist-info"))
			v.packages[name] = version
			if localTag.Match(readOptional(filepath.Join(dir, info, "WHEEL"))) {
				v.mayBeBuilt[name] = version
			}
		}
	}
	return v
}

func (v Venv) hasAll(names []string) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return v.packages[name] == "" })
}

// plainRequirement matches a line of a requirements file that applies everywhere, and names a package
// of a registry.
var plainRequirement = regexp.MustCompile(`(?m)^[A-Za-z0-9][^;@:/\n]*$`)

// declaredNames returns the packages that every environment of the project has. The Source may be nil.
func (s *Source) declaredNames() (names []string) {
	if s == nil || len(s.projects) == 0 {
		return nil
	}
	lines := s.unconditional()
	if s.format == formatRequirements {
		lines = plainRequirement.FindAllString(string(readOptional(s.file)), -1)
	}
	for _, line := range lines {
		if name := project.RequirementName(line); name != ownPackage && !strings.Contains(line, "@") {
			names = append(names, name)
		}
	}
	return names
}

// preferences returns the versions to choose for packages that nothing pins. It never prefers a
// version that is older than the deployed one.
func (v Venv) preferences(deployed environment.Spec) map[string]string {
	preferred := maps.Clone(v.packages)
	for name, versions := range Versions(deployed) {
		if preferred[name] != "" && environment.CompareVersions(versions[0], preferred[name]) > 0 {
			preferred[name] = versions[0]
		}
	}
	return preferred
}

// differences lists the packages that are deployed in another version than the installed one.
func (v Venv) differences(deployed map[string][]string) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(deployed)) {
		installed := v.packages[name]
		i := slices.IndexFunc(deployed[name], func(version string) bool { return !strings.EqualFold(version, installed) })
		if installed != "" && i >= 0 {
			lines = append(lines, fmt.Sprintf("%s %s (installed: %s)", name, deployed[name][i], installed))
		}
	}
	return lines
}

// installers are the packages that an environment may have without any dependency of the project.
var installers = []string{ownPackage, "coflux", "pip", "setuptools", "uv", "wheel"}

// UndeployedNote describes the packages of a project whose deployment has none, or returns "".
func (v Venv) UndeployedNote() string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(v.packages)), func(name string) bool { return slices.Contains(installers, name) })
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has %s, but no file lists any, so the nodes use their own. If the code needs them, run 'uv pip freeze --exclude-editable > requirements.txt'",
		v.name, human.Count(len(names), "package"))
}
