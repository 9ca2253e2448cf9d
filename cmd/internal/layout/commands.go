package layout

import (
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"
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

func (m member) hatchEnvironments() table {
	var own table
	if _, err := toml.Decode(m.read("hatch.toml"), &own); err == nil && own["envs"] != nil {
		return own.table("envs")
	}
	return m.pyproject.table("tool.hatch.envs")
}

// CommandVariables returns the names of the environment variables that PDM, Hatch and Poe set.
func (p *Project) CommandVariables() (all []Setting) {
	m := p.members[0]
	for _, c := range []struct {
		kind, key string
		commands  table
	}{
		{"PDM's script", "env", m.pyproject.table("tool.pdm.scripts")},
		{"Hatch's environment", "env-vars", m.hatchEnvironments()},
		{"Poe's task", "env", m.pyproject.table("tool.poe.tasks")},
		{"Poe", "env", table{"": m.pyproject.get("tool.poe")}},
	} {
		for _, name := range c.commands.keys() {
			all = appendSetting(all, c.kind, name, asTable(c.commands[name]).table(c.key).keys())
		}
	}
	return all
}

// OptionalRequirements returns the requirements of the extras and of Hatch's environments.
func (p *Project) OptionalRequirements() (all []Setting) {
	m := p.members[0]
	for _, extras := range []table{m.pyproject.table("project.optional-dependencies"), m.pyproject.table("tool.poetry.extras")} {
		for _, name := range extras.keys() {
			all = appendSetting(all, "the extra", name, listOf[string](extras[name]))
		}
	}
	environments := m.hatchEnvironments()
	for _, name := range environments.keys() {
		env := asTable(environments[name])
		all = appendSetting(all, "Hatch's environment", name, append(env.texts("dependencies"), env.texts("extra-dependencies")...))
	}
	return all
}
