package deploy

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
)

// This file describes what a command has on the user's machine, but a workflow lacks on a node.

// variableWarnings names the variables that the project's tool sets, but the workspace lacks.
func (p *Project) variableWarnings(readEnv func() Environment) (warnings []string) {
	for _, s := range p.declared.CommandVariables() {
		missing := slices.DeleteFunc(s.Items, func(name string) bool {
			return dotenv.IsReserved(name) || slices.Contains(readEnv().Variables, name) || slices.Contains(readEnv().Secrets, name)
		})
		if len(missing) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s sets %s, which the workspace lacks. Set each with 'coflux env set'", s.Place, listNames(missing)))
		}
	}
	return warnings
}

var (
	requirementsFile = regexp.MustCompile(`(^|/)([^/]*requirements[^/]*\.(txt|in)|requirements/[^/]+\.txt|(uv|poetry|pdm|Pipfile)\.lock)$`)
	dataFile         = regexp.MustCompile(`\.(csv|tsv|jsonl?|ya?ml|toml|ini|cfg|conf|sql|xml|xlsx|parquet|j2)$`)
	// developmentFile matches the files of tests, documentation and tools.
	developmentFile = regexp.MustCompile(
		`(^|[/_-])(tests?|docs?|dev)[/._-]|(^|/)(\.[^/]*$|\.(git\w+|vscode|idea|devcontainer|circleci)/|` +
			`(pyproject|Cargo|setup|tox|pytest|mypy|ruff|uv|hatch|pdm|poetry|pylock|mkdocs|(docker-)?compose|package(-lock)?|tsconfig|coflux)\.[^/]+$)`,
	)
)

func (p *Project) filesLike(pattern *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Clone(p.Bundle.Files), func(file string) bool { return !pattern.MatchString(file) || developmentFile.MatchString(file) })
}

// unusedRequirements warns if a project without packages lists some in an unusual place.
func (p *Project) unusedRequirements() []string {
	files := slices.DeleteFunc(p.filesLike(requirementsFile), func(file string) bool { return path.Dir(file) == "." && path.Ext(file) == ".lock" }) // see UnusedLocks
	if p.packages != nil || p.usesNodePackages || len(files) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the packages in %s are not deployed. To use such a file, add to pyproject.toml: [tool.coflux] requirements = %q", listNames(files), files[0])}
}

// optionalPackagesNotes lists the requirements that a failed import may have needed.
func (p *Project) optionalPackagesNotes() []string {
	var lists []string
	for _, s := range p.declared.OptionalRequirements() {
		lists = append(lists, fmt.Sprintf("%s (%s)", s.Place, listNames(s.Items)))
	}
	if len(lists) == 0 {
		return nil
	}
	return []string{"optional packages are not deployed by default: " + strings.Join(lists, ", ") +
		". List an extra in [tool.coflux] extras, or copy the packages that the code needs to the project's dependencies"}
}

// dataFileNotes says that relative paths do not find the project's files. It skips those in packages,
// which code usually finds through its own location.
func (p *Project) dataFileNotes() []string {
	files := slices.DeleteFunc(p.filesLike(dataFile), func(file string) bool {
		for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
			if _, err := os.Stat(filepath.Join(p.Dir, dir, "__init__.py")); err == nil {
				return true
			}
		}
		return false
	})
	if len(files) == 0 || p.settings.WorkingDirectory != "" {
		return nil
	}
	return []string{fmt.Sprintf(`tasks start in an empty directory. If the code or a library opens files such as %s by a relative path, add to pyproject.toml: [tool.coflux] working-directory = "project"`, files[0])}
}
