package resolve

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

const (
	versionFile  = ".python-version"
	oldestPython = "3.10"
)

// Machine is a node, a worker or a pool that runs deployed code.
type Machine struct {
	Name    string               // with its kind, such as "node n1"
	Pythons []environment.Target // its own first
	Finds   bool                 // it can use the other interpreters that are installed on it
}

// Python is the interpreter that a project asks for.
type Python struct {
	Release string // such as 3.11 or 3.14t; "" if any will do
	From    string // the file or setting that selects it

	required string // requires-python
	warning  string // about the selection itself
}

// versionRequest matches the spellings of a CPython release that uv and pyenv accept.
var versionRequest = regexp.MustCompile(`(?i)^(?:c?python[@-]?)?(\d\.\d+)(?:\.\d+)?(?:(?:a|b|rc)\d+)?(t|\+freethreaded)?(?:$|[-+/])`)

// FindPython returns the interpreter that the project in dir selects, by .python-version or else its
// virtual environment. The Source may be nil.
func FindPython(dir string, s *Source, v Venv) Python {
	p, _ := project.Load(realPath(dir)) // Find reports the error
	python := Python{Release: v.python, From: v.name, required: p.Text("project.requires-python")}
	dirs := []string{p.Dir}
	if s != nil {
		python.required, dirs = s.allowedPython(), append(dirs, s.dir, s.workspace.root.Dir)
	}
	for _, dir := range dirs {
		request := firstRequest(filepath.Join(dir, versionFile))
		if match := versionRequest.FindStringSubmatch(request); match != nil {
			python.Release, python.From = environment.Target{Python: match[1], FreeThreaded: match[2] != ""}.Release(), versionFile
		} else if request != "" && request != "system" && v.python == "" {
			python.warning = fmt.Sprintf("%s is ignored, because %q is not a version of CPython, such as 3.12", versionFile, request)
		}
		if request != "" {
			break
		}
	}
	switch numbers := strings.TrimSuffix(python.Release, "t"); {
	case numbers == "":
	case environment.CompareVersions(numbers, oldestPython) < 0:
		python.warning = fmt.Sprintf("the project uses Python %s (%s), but tasks need %s or later, so they run with another", python.Release, python.From, oldestPython)
		python.Release = ""
	case !python.allowsRelease(numbers):
		python.warning = fmt.Sprintf("Python %s (%s) is not used, because the project requires Python %s", python.Release, python.From, python.required)
		python.Release = ""
	}
	return python
}

// ScriptPython returns the interpreter that a single file asks for. The Source may be nil.
func ScriptPython(s *Source) Python {
	if s == nil {
		return Python{}
	}
	return Python{required: s.requiresPython}
}

// firstRequest returns the first line of a version file that is not a comment, or "".
func firstRequest(file string) string {
	text := decode.Value(string(readOptional(file)))
	for line := range strings.Lines(strings.ReplaceAll(text, "\r", "\n")) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			return words[0]
		}
	}
	return ""
}

// allowedPython returns the versions of Python that may run the project.
func (s *Source) allowedPython() string {
	if s.format == formatPoetry && len(s.projects) > 0 {
		return cmp.Or(s.projects[0].Text("tool.poetry.dependencies.python"), s.requiresPython)
	}
	return s.requiresPython
}

func (p Python) allowsRelease(release string) bool {
	for patch := range 50 {
		if allows(p.required, fmt.Sprint(release, ".", patch)) {
			return true
		}
	}
	return false
}

func (p Python) allows(t environment.Target) bool { return allows(p.required, t.Python) }

// IsAny reports whether every interpreter will do, so that there is nothing to compare.
func (p Python) IsAny() bool { return p == Python{} }

// Complete selects a release if no file does: that of the current version, so that a checkout without
// a virtual environment does not change it. Otherwise, if requires-python excludes the own Python of a
// machine, it selects the allowed one that most machines have.
func (p Python) Complete(machines []Machine, deployed string) Python {
	excludesAny := slices.ContainsFunc(machines, func(m Machine) bool { return !p.allows(m.Pythons[0]) })
	if p.Release == "" && deployed != "" && p.allowsRelease(strings.TrimSuffix(deployed, "t")) {
		p.Release, p.From = deployed, "as in the current version"
		if excludesAny {
			p.From = "requires-python"
		}
	}
	if p.Release != "" || !excludesAny {
		return p
	}
	counts := map[string]int{}
	for _, m := range machines {
		for i, t := range m.Pythons {
			if p.allows(t) && (i == 0 || !t.FreeThreaded) {
				counts[t.Release()]++
			}
		}
	}
	for _, release := range slices.Sorted(maps.Keys(counts)) {
		if counts[release] >= counts[p.Release] {
			p.Release, p.From = release, "requires-python"
		}
	}
	return p
}

// On returns the interpreter that a machine uses if it may select one.
func (p Python) On(m Machine) environment.Target {
	i := slices.IndexFunc(m.Pythons, func(t environment.Target) bool { return t.Release() == p.Release && p.allows(t) })
	return m.Pythons[max(i, 0)]
}

// Warnings names the machines that run the project with another Python than it asks for. If the
// deployment cannot select one, cannotSelect is the remedy.
func (p Python) Warnings(machines []Machine, cannotSelect string) (warnings []string) {
	wanted, request := fmt.Sprintf("uses Python %s (%s)", p.Release, p.From), p.Release
	isPinned := p.Release != "" && p.From != "requires-python"
	if !isPinned {
		wanted, request = "requires Python "+p.required, cmp.Or(p.Release, p.oldestAllowed())
	}
	type problem struct{ release, remedy string }
	var problems []problem
	names := map[problem][]string{}
	for _, m := range machines {
		used, remedy := m.Pythons[0], cannotSelect
		switch {
		case cannotSelect != "":
		case m.Finds && used.Release() != request: // a node lists no other patch of its own release
			used, remedy = p.On(m), "Run '"+environment.InstallCommand(escape.ShellQuote(request))+"' there, as the node's user. Deploy again when 'coflux nodes inspect' lists it"
		case used.Release() == request:
			remedy = "Upgrade that Python, or start it with another --python"
		default:
			remedy = "Start it with --python set to Python " + request
		}
		if p.allows(used) && (!isPinned || used.Release() == p.Release) {
			continue
		}
		key := problem{used.Release(), remedy}
		if !p.allows(used) {
			key.release = used.Version()
		}
		if names[key] == nil {
			problems = append(problems, key)
		}
		names[key] = append(names[key], m.Name)
	}
	if p.warning != "" {
		warnings = append(warnings, p.warning)
	}
	for _, key := range problems {
		warnings = append(warnings, fmt.Sprintf("the project %s, but %s can use only Python %s. %s", wanted, strings.Join(names[key], " and "), key.release, key.remedy))
	}
	return warnings
}

// oldestAllowed returns the oldest supported release that requires-python allows.
func (p Python) oldestAllowed() string {
	for minor := 10; minor < 30; minor++ {
		if release := fmt.Sprint("3.", minor); p.allowsRelease(release) {
			return release
		}
	}
	return p.required
}
