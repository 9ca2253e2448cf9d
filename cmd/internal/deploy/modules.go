package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// DjangoSetup is the setup function of a Django project.
const DjangoSetup = "coflux.django:setup"

// DjangoHint is the advice for a Django project without a setup.
const DjangoHint = `this is a Django project. To set up Django before its modules are imported, add to pyproject.toml: [tool.coflux] setup = "` + DjangoSetup + `"`

// NeedsDjangoSetup reports whether dir has a Django project without a setup.
func NeedsDjangoSetup(dir string) bool {
	s, err := project.Read(dir)
	return err == nil && s.Setup == "" && isDjango(dir)
}

// isDjango reports whether a project has Django's manage.py.
func isDjango(dir string) bool {
	return slices.ContainsFunc(bundle.SearchPath(dir), func(dir string) bool {
		text, err := os.ReadFile(filepath.Join(dir, "manage.py"))
		return err == nil && strings.Contains(strings.ToLower(string(text)), "django")
	})
}

// isDjangoModule reports whether a module is one that Django or a web server loads when needed.
func isDjangoModule(name string) bool {
	return slices.ContainsFunc(strings.Split(name, "."), func(part string) bool {
		return slices.Contains([]string{"manage", "settings", "migrations", "wsgi", "asgi"}, part)
	})
}

// findModules selects the modules to import for a project that does not list them.
func (p *Project) findModules(s project.Settings) error {
	found, misnamed, err := p.layout.Modules(p.Dir, p.Bundle.Files)
	if err != nil {
		return err
	}
	p.Misnamed = slices.DeleteFunc(slices.Clone(misnamed), func(m bundle.MisnamedFile) bool {
		return !m.UsesDecorators || resolve.IsBuildOutput(m.File)
	})
	django := isDjango(p.Dir) || s.SetupModule() == "coflux.django"
	for _, m := range found {
		loadedByDjango := django && isDjangoModule(m.Name) && !m.UsesDecorators
		if loadedByDjango && s.Setup != "" {
			continue
		}
		p.Modules = append(p.Modules, m.Name)
		if loadedByDjango || m.UsesClient && !m.UsesDecorators && !m.IsPackage {
			p.optional = append(p.optional, m.Name)
		}
	}
	if s.Setup != "" && len(p.optional) == len(p.Modules) && !slices.Contains(p.Modules, s.SetupModule()) {
		p.Modules = append(p.Modules, s.SetupModule())
	}
	switch {
	case len(p.Modules) > 0:
		return nil
	case len(misnamed) > 0:
		return clierr.WithHint(fmt.Errorf("no module can be deployed: %s imports coflux, but its name is not a valid Python module name", misnamed[0].File), "rename it to "+misnamed[0].Suggested)
	case p.packages != nil && !django && len(s.Secrets) > 0:
		return clierr.WithHint(fmt.Errorf("no module in %s imports coflux, so nothing would read the secrets in its pyproject.toml", p.Dir), "remove them to deploy only the packages")
	case p.packages != nil && !django:
		p.Modules = []string{}
		return nil
	}
	hint := `specify the directory of your project: coflux deploy DIR. Or list the modules in its pyproject.toml: [tool.coflux] modules = ["shop.flows"]`
	if django {
		hint = DjangoHint
	}
	return clierr.WithHint(fmt.Errorf("no module in %s imports coflux, so there is nothing to run", p.Dir), hint)
}

// CheckMisnamed refuses a project whose schedules or triggers would never run, because their file cannot
// be imported. Another such file may be a script that is run by hand.
func (p *Project) CheckMisnamed() error {
	for _, m := range p.Misnamed {
		if m.StartsRuns {
			const problem = "the schedules and triggers in %s would never run: its name is not a valid Python module name"
			const hint = `rename it to %s. To deploy without it, list the modules in pyproject.toml: [tool.coflux] modules = ["%s"]`
			return clierr.WithHint(
				fmt.Errorf(problem, m.File),
				fmt.Sprintf(hint, m.Suggested, strings.Join(p.Modules, `", "`)),
			)
		}
	}
	return nil
}

// checkKeepsModules refuses to replace a version that has modules with one that has only packages.
func (p *Project) checkKeepsModules(current client.Deployment) error {
	if len(p.Modules) > 0 || len(current.Modules) == 0 {
		return nil
	}
	return clierr.WithHint(fmt.Errorf("no module in %s imports coflux, so this would remove the workflows and schedules of %s from deployment %s", p.Dir, strings.Join(current.Modules, ", "), p.Name),
		"to deploy only the packages, choose another --name, or add --replace")
}

// skipFailedModules removes the modules that a node could not import, and returns a warning, or
// "" if it removes none. It removes only optional modules that have no targets in the current
// version.
func (p *Project) skipFailedModules(refusal error, current client.Deployment) (warning string) {
	var apiErr *client.Error
	if !errors.As(refusal, &apiErr) || apiErr.Code != client.CodeImportFailed {
		return ""
	}
	var details struct{ Modules string }
	_ = json.Unmarshal(apiErr.Details, &details)
	failed := strings.Fields(details.Modules)
	required := func(name string) bool {
		return !slices.Contains(p.optional, name) || !slices.Contains(p.Modules, name) || slices.Contains(current.Modules, name)
	}
	// If a required module has failed too, the next attempt reports its error.
	if len(failed) == 0 || required(failed[0]) {
		return ""
	}
	failed = slices.DeleteFunc(failed, required)
	if len(failed) == len(p.Modules) {
		return ""
	}
	p.Modules = slices.DeleteFunc(slices.Clone(p.Modules), func(name string) bool { return slices.Contains(failed, name) })
	return fmt.Sprintf(`skipped %s, in which no @task or @workflow was found: %s. To choose the modules, list them in pyproject.toml: [tool.coflux] modules = ["%s"]`,
		strings.Join(failed, ", "), strings.TrimRight(apiErr.Message, "."), strings.Join(p.Modules, `", "`))
}
