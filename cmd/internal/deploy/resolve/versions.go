package resolve

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

var (
	// versionClause matches an operator, the numbers of a version, and the rest: ".*" or a label such as rc1.
	versionClause = regexp.MustCompile(`([~^=!<>]*)\s*(\d+(?:\.\d+)*)([\w.*+-]*)`)
	// opaqueConstraint matches alternatives and epochs.
	opaqueConstraint = regexp.MustCompile(`\||\d!\d`)
)

// allows reports whether a version may satisfy a constraint in the syntax of PEP 440 or Poetry. It
// compares only numbers, and allows whatever those do not decide.
func allows(constraint, version string) bool {
	actual := versionClause.FindStringSubmatch(version)
	if actual == nil || opaqueConstraint.MatchString(constraint+" "+version) {
		return true
	}
	for _, clause := range versionClause.FindAllStringSubmatch(constraint, -1) {
		operator, numbers, isPrefix := clause[1], clause[2], clause[3] == ".*"
		dependsOnLabel := !isPrefix && actual[3]+clause[3] != "" && environment.CompareVersions(actual[2], numbers) == 0
		if !dependsOnLabel && !satisfies(actual[2], operator, numbers, isPrefix) {
			return false
		}
	}
	return true
}

func satisfies(version, operator, bound string, isPrefix bool) bool {
	order, parts := environment.CompareVersions(version, bound), strings.Split(bound, ".")
	sharesFirst := func(n int) bool {
		first := strings.Split(version+strings.Repeat(".0", n), ".")[:n]
		return environment.CompareVersions(strings.Join(first, "."), strings.Join(parts[:n], ".")) == 0
	}
	isEqual := order == 0 || (isPrefix && sharesFirst(len(parts)))
	switch operator {
	case "":
		return isEqual || !isPrefix
	case "==", "===":
		return isEqual
	case "!=":
		return !isEqual
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	case ">=":
		return order >= 0
	case "~=":
		return order >= 0 && sharesFirst(len(parts)-1)
	case "~":
		return order >= 0 && sharesFirst(min(len(parts), 2))
	case "^":
		firstNonZero := slices.IndexFunc(parts, func(part string) bool { n, _ := strconv.Atoi(part); return n > 0 })
		return order >= 0 && sharesFirst(firstNonZero+1)
	}
	return true
}

// unconditional returns the project's requirements that apply on every machine, without those that a
// deploy leaves out.
func (s *Source) unconditional() (lines []string) {
	p := s.projects[0]
	_, extras := p.deployedExtras("")
	lines = slices.Concat(p.Project.Dependencies, extras)
	for name, constraint := range p.Sub("tool.poetry.dependencies").Pairs() {
		if name != "python" {
			lines = append(lines, strings.TrimSuffix(name+" "+constraint, " *"))
		}
	}
	omitted := []string{ownPackage, project.Normalize(p.Name())}
	for _, name := range s.excluded {
		omitted = append(omitted, project.Normalize(name))
	}
	return slices.DeleteFunc(lines, func(line string) bool {
		return strings.Contains(line, ";") || slices.Contains(omitted, project.RequirementName(line))
	})
}

// unmet compares the project's requirements with the versions of a list of packages. It returns the
// names that the list lacks, and descriptions of its versions that the project does not allow.
func (s *Source) unmet(versionsOf func(name string) []string) (missing, conflicts []string) {
	for _, line := range s.unconditional() {
		name := project.RequirementName(line)
		constraint, _, _ := strings.Cut(line[len(requirementStart.FindString(line)):], "@")
		switch versions := versionsOf(name); {
		case len(versions) == 0:
			missing = append(missing, name)
		case !slices.ContainsFunc(versions, func(v string) bool { return v == unknownVersion || allows(constraint, v) }):
			conflicts = append(conflicts, fmt.Sprintf("%s %s (required: %s)", name, versions[0], strings.Trim(constraint, " ()")))
		}
	}
	return missing, conflicts
}

// Versions returns the versions of the project's packages in a Spec, by name.
func Versions(spec environment.Spec) map[string][]string {
	versions := map[string][]string{}
	for i, file := range spec.Names {
		isPackage := slices.ContainsFunc(spec.Targets, func(t environment.Target) bool { return slices.Contains(t.Wheels, i) })
		name, version := splitWheelName(file)
		if isPackage && file != environment.PathOrderWheel && !slices.Contains(versions[name], version) {
			versions[name] = append(versions[name], version)
		}
	}
	return versions
}
