package resolve

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// extraTable maps the normalized names of a project's extras to their requirements.
type extraTable map[string][]string

// extraRequirement matches the requirement of an extra in core metadata.
var extraRequirement = regexp.MustCompile(
	`(?m)^Requires-Dist: *([^;\n]+?) *; *(?:(.*) and )?extra *== *["']([^"']+)["']\s*$`,
)

// declaredExtras returns the extras in pyproject.toml. If it has none, it returns those in the
// project's core metadata, which may be "".
func (p pyproject) declaredExtras(metadata string) extraTable {
	extras := extraTable{}
	for _, key := range []string{"tool.poetry.extras", "project.optional-dependencies"} {
		for name, lines := range p.Sub(key) {
			extras[project.Normalize(name)] = project.ListOf[string](lines)
		}
	}
	if len(extras) > 0 {
		return extras
	}
	for _, match := range extraRequirement.FindAllStringSubmatch(metadata, -1) {
		name := project.Normalize(match[3])
		extras[name] = append(extras[name], withMarker(match[1], match[2]))
	}
	return extras
}

// expand returns some extras with those that they include, as in "shop[pdf]", and their other
// requirements.
func (e extraTable) expand(projectName string, selected []string) (names, lines []string) {
	for queue := slices.Clone(selected); len(queue) > 0; queue = queue[1:] {
		name := project.Normalize(strings.TrimSpace(queue[0]))
		if slices.Contains(names, name) {
			continue
		}
		names = append(names, name)
		for _, line := range e[name] {
			if project.RequirementName(line) != project.Normalize(projectName) {
				lines = append(lines, line)
			} else if included := strings.Trim(requirementStart.FindStringSubmatch(line)[2], "[]"); included != "" {
				queue = append(queue, strings.Split(included, ",")...)
			}
		}
	}
	return names, lines
}

// deployedExtras returns the extras that [tool.coflux] selects, and their requirements.
func (p pyproject) deployedExtras(metadata string) (names, lines []string) {
	return p.declaredExtras(metadata).expand(p.Project.Name, p.Tool.Coflux.Extras)
}

// extraOptions returns the options with which uv adds the selected extras.
func (p pyproject) extraOptions() (args []string) {
	for _, name := range p.Tool.Coflux.Extras {
		args = append(args, "--extra", name)
	}
	return args
}

var (
	// developmentExtra matches the names of the extras that jobs do not need.
	developmentExtra = regexp.MustCompile(`(^|-)(dev|devel|develop|developer|development|docs?|documentation|` +
		`lint|linters?|linting|(py|unit)?tests?|testing|types|typing|typecheck|mypy|cov|coverage|style|` +
		`ci|qa|release|build|bench|benchmarks?|pre-commit|sphinx|mkdocs|tox)($|-)`)
	// collectiveExtra matches the names of the extras that repeat the others.
	collectiveExtra = regexp.MustCompile(`^(all|full|complete|everything)$`)
)

// CheckExtras returns an error if the environment of the project in dir has an extra that the project
// neither deploys nor excludes. metadata is the project's core metadata, or "".
func (v Venv) CheckExtras(dir, metadata string, spec environment.Spec) error {
	p, err := readPyproject(realPath(dir))
	if err != nil || p.Tool.Coflux.UsesNodePackages() {
		return err
	}
	settings := p.Tool.Coflux
	extras := p.declaredExtras(metadata)
	for _, name := range settings.Extras {
		if _, isDeclared := extras[project.Normalize(name)]; !isDeclared && !p.hasUnreadExtras(metadata) {
			return fmt.Errorf("extras in [tool.coflux] has %q, but the project has no such extra", name)
		}
	}
	decided, decidedLines := extras.expand(p.Project.Name, slices.Concat(settings.Extras, settings.ExcludeExtras))
	accounted := slices.Collect(maps.Keys(Versions(spec)))
	for _, line := range slices.Concat(decidedLines, settings.Exclude, []string{ownPackage}) {
		accounted = append(accounted, project.RequirementName(line))
	}
	var undecided, inOtherVersions []string
	for _, name := range slices.Sorted(maps.Keys(extras)) {
		if slices.Contains(decided, name) || developmentExtra.MatchString(name) {
			continue
		}
		_, lines := extras.expand(p.Project.Name, []string{name})
		if !v.hasRequirements(lines) {
			continue
		}
		isMissing := func(line string) bool {
			required := project.RequirementName(line)
			isRepeated := collectiveExtra.MatchString(name) && extras.isInAnother(name, required)
			return v.packages[required] != "" && !slices.Contains(accounted, required) && !isRepeated
		}
		switch {
		case !slices.ContainsFunc(lines, isMissing):
		case slices.ContainsFunc(lines, v.contradicts):
			inOtherVersions = append(inOtherVersions, name)
		default:
			undecided = append(undecided, name)
		}
	}
	if len(undecided) == 0 { // no other extra explains their packages, so the environment may be outdated
		undecided = inOtherVersions
	}
	if len(undecided) == 0 {
		return nil
	}
	const problem = "%s has the project's extras [%s], which pyproject.toml neither deploys nor excludes. Nothing was changed"
	const remedy = "add one of these lines to pyproject.toml, below [tool.coflux]:\n  extras = %s\n  exclude-extras = %s"
	return clierr.WithHint(
		fmt.Errorf(problem, v.name, strings.Join(undecided, ",")),
		fmt.Sprintf(remedy, tomlList(settings.Extras, undecided), tomlList(settings.ExcludeExtras, undecided)),
	)
}

// hasUnreadExtras reports whether only a build can determine the extras, and none has.
func (p pyproject) hasUnreadExtras(metadata string) bool {
	isDynamic := slices.Contains(p.Texts("project.dynamic"), "optional-dependencies") ||
		setupFileWith(p.Dir, extrasRequire) != ""
	return isDynamic && !strings.Contains(metadata, "Provides-Extra:")
}

func (e extraTable) isInAnother(extra, required string) bool {
	for name, lines := range e {
		lists := slices.ContainsFunc(lines, func(line string) bool { return project.RequirementName(line) == required })
		if lists && name != extra {
			return true
		}
	}
	return false
}

// hasRequirements reports whether the environment has those of the requirements that apply everywhere,
// and come from a registry.
func (v Venv) hasRequirements(lines []string) bool {
	return !slices.ContainsFunc(lines, func(line string) bool {
		return !strings.ContainsAny(line, ";@") && v.packages[project.RequirementName(line)] == ""
	})
}

// contradicts reports whether the environment has a version that a requirement does not allow.
func (v Venv) contradicts(line string) bool {
	constraint := line[len(requirementStart.FindString(line)):]
	return !strings.ContainsAny(line, ";@") && !allows(constraint, v.packages[project.RequirementName(line)])
}

func tomlList(lists ...[]string) string {
	var items []string
	for _, item := range slices.Concat(lists...) {
		items = append(items, strconv.Quote(item))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
