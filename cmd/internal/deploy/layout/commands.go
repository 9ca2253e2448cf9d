package layout

import (
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// This file reads what a project's tool adds only for some of its commands. A deploy cannot know
// which of those a workflow stands for, so it applies none, and names them.

// Setting is a list of variables or requirements, with the place that declares it.
type Setting struct {
	Place string
	Items []string
}

// developmentName matches the names of scripts, environments and extras that run no jobs.
var developmentName = regexp.MustCompile(`(?i)(^|[^a-z])((py)?test(s|ing)?|cov(erage)?|lint|docs?|types|typing|mypy|fmt|format|style|hatch)($|[^a-z])`)

func appendSetting(all []Setting, kind, name string, items []string) []Setting {
	if len(items) == 0 || developmentName.MatchString(name) {
		return all
	}
	return append(all, Setting{strings.TrimSpace(kind + " " + name), items})
}

// CommandVariables returns the names of the environment variables that PDM, Hatch and Poe set.
func (p *Project) CommandVariables() (all []Setting) {
	m := p.members[0]
	for _, c := range []struct {
		kind, key string
		commands  project.Table
	}{
		{"PDM's script", "env", m.pyproject.Sub("tool.pdm.scripts")},
		{"Hatch's environment", "env-vars", m.pyproject.Sub("tool.hatch.envs")},
		{"Poe's task", "env", m.pyproject.Sub("tool.poe.tasks")},
		{"Poe", "env", project.Table{"": m.pyproject.Get("tool.poe")}},
	} {
		for _, name := range c.commands.Keys() {
			all = appendSetting(all, c.kind, name, project.AsTable(c.commands[name]).Sub(c.key).Keys())
		}
	}
	return all
}

// OptionalRequirements returns the requirements of the extras and of Hatch's environments.
func (p *Project) OptionalRequirements() (all []Setting) {
	m := p.members[0]
	for _, extras := range []project.Table{m.pyproject.Sub("project.optional-dependencies"), m.pyproject.Sub("tool.poetry.extras")} {
		for _, name := range extras.Keys() {
			all = appendSetting(all, "the extra", name, project.ListOf[string](extras[name]))
		}
	}
	environments := m.pyproject.Sub("tool.hatch.envs")
	for _, name := range environments.Keys() {
		env := project.AsTable(environments[name])
		all = appendSetting(all, "Hatch's environment", name, append(env.Texts("dependencies"), env.Texts("extra-dependencies")...))
	}
	return all
}
