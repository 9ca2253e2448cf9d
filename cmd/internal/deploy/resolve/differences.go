package resolve

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// Differences describes how the packages of a deployment differ from those that the project's own
// tool installs. The Spec is empty if they have not been resolved.
func (s *Source) Differences(spec environment.Spec, venv Venv) (warnings, notes []string) {
	if warning := s.lockWarning(spec); warning != "" {
		warnings = append(warnings, warning)
	}
	if spec.From != "" && len(s.projects) > 0 {
		warnings = append(warnings, s.compare(Versions(spec), venv)...)
	}
	if s.format == formatPipenv && !s.lock.hasProject && setupFile(s.dir) != "" {
		notes = append(notes, fmt.Sprintf("as in 'pipenv run', the packages in %s are not installed. To add them, run 'pipenv install -e .'", setupFile(s.dir)))
	}
	if s.requiresOtherCoflux(spec) {
		warnings = append(warnings, s.From+" requires coflux, which is another project's package on PyPI. 'pip freeze' lists it after 'coflux sdk install'. "+
			"Remove it: the nodes have their own package. For your machine, depend on the coflux-node wheel instead")
	}
	for _, file := range spec.Names {
		if name, version := splitWheelName(file); version == unknownVersion {
			notes = append(notes, fmt.Sprintf("%s has version %s on the nodes, because it is built without its Git tags", name, version))
		}
	}
	if omitted := s.omitted(); len(omitted) > 0 {
		notes = append(notes, fmt.Sprintf("development packages are not deployed (%s). If a task needs one, make it a dependency of the project", strings.Join(omitted, ", ")))
	}
	return warnings, notes
}

// compare returns warnings about deployed packages that differ from the declared or installed ones.
func (s *Source) compare(deployed map[string][]string, venv Venv) (warnings []string) {
	isChosen := s.projects[0].Tool.Coflux.Requirements != ""
	if len(deployed) == 0 && (isChosen || s.format == formatRequirements || isStandardLock(s.From) || s.format == formatPipenv) {
		warnings = append(warnings, s.From+" has no packages for the nodes, so the code can import only the standard library. List its packages there, or set packages = false in [tool.coflux] to use those of the nodes")
	}
	if s.format == formatRequirements {
		missing, conflicts := s.unmet(func(name string) []string { return deployed[name] })
		var faults []string
		if len(missing) > 0 && !isChosen { // a chosen file may leave out packages on purpose
			faults = append(faults, "lacks "+strings.Join(missing, ", "))
		}
		if len(conflicts) > 0 {
			faults = append(faults, "gives "+strings.Join(conflicts, ", "))
		}
		if len(faults) > 0 {
			warnings = append(warnings, fmt.Sprintf(`%s is deployed instead of the dependencies in pyproject.toml, and %s. To deploy those, add to pyproject.toml: [tool.coflux] requirements = "pyproject.toml"`,
				s.From, strings.Join(faults, " and ")))
		}
	}
	if s.lock != nil && s.lock.state == lockOutdated { // the warning about that names the others
		deployed = maps.Clone(deployed)
		maps.DeleteFunc(deployed, func(name string, _ []string) bool { return slices.Contains(s.lock.versions(name), venv.packages[name]) })
	}
	if lines := venv.differences(deployed); len(lines) > 0 {
		warnings = append(warnings, fmt.Sprintf("the deployment has other versions than %s: %s. Update that environment, or pin the versions that work", venv.name, strings.Join(lines, ", ")))
	}
	return warnings
}

func splitWheelName(file string) (name, version string) {
	name, rest, _ := strings.Cut(file, "-")
	version, _, _ = strings.Cut(rest, "-")
	return project.Normalize(name), version
}

var otherCofluxLine = regexp.MustCompile(`(?mi)^coflux[ \t\r]*(?:$|[=<>~!;\[#])`)

func (s *Source) requiresOtherCoflux(spec environment.Spec) bool {
	if len(spec.Names) == 0 { // the requirement may be why the resolution has failed
		return otherCofluxLine.Match(readOptional(s.file)) || slices.ContainsFunc(s.projects[0].Project.Dependencies, otherCofluxLine.MatchString)
	}
	return slices.ContainsFunc(spec.Names, func(file string) bool { return strings.HasPrefix(file, "coflux-") })
}

func (s *Source) lockWarning(spec environment.Spec) string {
	l := s.lock
	if l == nil || l.state == lockCurrent {
		return ""
	}
	name, remedy := s.From, "Run '"+l.tool+" lock'"
	if s.format == formatScript {
		name, remedy = l.name, "Run 'uv lock --script "+s.From+"'"
	} else if l.tool == "" {
		remedy = "Regenerate it"
	}
	switch changes := l.changes(spec); {
	case l.checkError != nil:
		reason, _, _ := strings.Cut(l.checkError.Error(), "\n")
		return fmt.Sprintf("%s is deployed as it is, but may be outdated. uv could not check it: %s", name, reason)
	case l.state == lockOutdated && s.format == formatPipenv:
		return fmt.Sprintf("%s is outdated, and is deployed without the changes to Pipfile. %s", name, remedy)
	case len(changes) > 0:
		return fmt.Sprintf("%s is outdated, so the deployment has %s. %s", name, strings.Join(changes, ", "), remedy)
	case l.state == lockOutdated && spec.From == "": // it may be why the resolution has failed
		return fmt.Sprintf("%s is outdated. Its versions are kept where they fit the declared dependencies. %s", name, remedy)
	}
	return ""
}

// changes lists the packages of a Spec that the lock file lacks, or has in another version.
func (l *lockFile) changes(spec environment.Spec) (changes []string) {
	for name, versions := range Versions(spec) {
		for _, version := range versions {
			switch locked := l.versions(name); {
			case len(locked) == 0:
				changes = append(changes, fmt.Sprintf("%s %s (not locked)", name, version))
			case !slices.Contains(locked, version) && !slices.Contains(locked, "") && version != unknownVersion:
				changes = append(changes, fmt.Sprintf("%s %s (locked: %s)", name, version, strings.Join(locked, " or ")))
			}
		}
	}
	slices.Sort(changes)
	return changes
}

// omitted names the sets of packages that the project's tool installs by default, but a deploy
// does not.
func (s *Source) omitted() (sets []string) {
	if s.format == formatPipenv && s.lock.hasDev {
		return []string{"dev-packages in Pipfile"}
	}
	if s.hasCompleteStandardLock() && s.lock.hasDev {
		return []string{"group dev"}
	}
	if s.format == formatPipenv || s.format == formatRequirements || s.hasCompleteStandardLock() {
		return nil
	}
	p := s.projects[0]
	var groups []string
	for _, m := range s.projects {
		groups = append(groups, m.defaultGroups()...)
	}
	if s.format == formatPoetry || s.lock != nil && (s.lock.tool == "poetry" || s.lock.tool == "pdm") {
		groups = slices.AppendSeq(groups, maps.Keys(p.Groups))
	}
	groups = slices.AppendSeq(slices.AppendSeq(groups, maps.Keys(p.Tool.Poetry.Group)), maps.Keys(p.Tool.PDM.Dev))
	if len(p.Tool.Poetry.Dev) > 0 {
		groups = append(groups, "dev")
	}
	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		if group != "main" && !p.Tool.Poetry.Group[group].Optional && !slices.Contains(p.deployedGroups(), group) {
			sets = append(sets, "group "+group)
		}
	}
	env := p.Sub("tool.hatch.envs.default")
	if len(slices.Concat(env.Texts("dependencies"), env.Texts("extra-dependencies"), env.Texts("features"), env.Texts("dependency-groups"))) > 0 {
		sets = append(sets, "those of Hatch's default environment")
	}
	return sets
}

// UnusedLocks names the lock files that a tool would use in dir, but the Source does not. They get
// a note if the project has chosen its file, and a warning otherwise. The Source may be nil.
func (s *Source) UnusedLocks(dir string) (warnings, notes []string) {
	p, err := readPyproject(realPath(dir))
	if err != nil || p.Tool.Coflux.UsesNodePackages() {
		return nil, nil
	}
	reason := "this directory declares no dependencies"
	if s != nil {
		reason = "the packages come from " + s.From
	}
	for _, file := range applicableLocks(p) {
		if s != nil && file == s.file {
			continue
		}
		name := relPath(p.Dir, file)
		switch text := name + " is not used, because " + reason; {
		case p.Tool.Coflux.Requirements != "" || !isLockFile(name) || s == nil && (p.Project.Name != "" || p.Tool.Poetry.Dependencies != nil):
			notes = append(notes, text)
		default:
			warnings = append(warnings, fmt.Sprintf("%s. To use it, add to pyproject.toml: [tool.coflux] requirements = %q", text, name))
		}
	}
	return warnings, notes
}

// applicableLocks returns the lock files of the closest project, and that of its workspace.
func applicableLocks(p pyproject) (files []string) {
	for _, name := range slices.Concat(lockNames, []string{"pixi.lock", "conda-lock.yml", "requirements.lock"}) {
		if file := filepath.Join(p.Dir, name); exists(file) {
			files = append(files, file)
		}
	}
	named, _ := fs.Glob(os.DirFS(p.Dir), "pylock.*.toml") // the pattern is valid
	for _, name := range named {
		files = append(files, filepath.Join(p.Dir, name))
	}
	if root := findWorkspace(p).root.Dir; root != p.Dir && exists(filepath.Join(root, uvLock)) {
		files = append(files, filepath.Join(root, uvLock))
	}
	if len(files) > 0 || p.Project.Name != "" || p.hasDependencies() || exists(filepath.Join(p.Dir, ".git")) || filepath.Dir(p.Dir) == p.Dir {
		return files
	}
	parent, _ := readPyproject(filepath.Dir(p.Dir)) // it may be unrelated
	return applicableLocks(parent)
}
