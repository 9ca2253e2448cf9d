package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

var (
	moduleName            = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	workflowSuffixPattern = regexp.MustCompile(`(\w+\.py)[:/](\w+)$`)
)

// ReadScript packs a single file.
func ReadScript(file string) (*Project, error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	dir, base := filepath.Split(file)
	if parts := workflowSuffixPattern.FindStringSubmatch(file); parts != nil {
		return nil, fmt.Errorf("%s is not a file: specify the workflow after the file name, as in '%s %s'", parts[0], parts[1], parts[2])
	}
	name, isPython := strings.CutSuffix(base, ".py")
	if !isPython || !moduleName.MatchString(name) {
		return nil, fmt.Errorf("%s cannot be imported: name the file like a Python identifier, for example report.py", base)
	}
	p := &Project{Dir: dir, Name: name, Modules: []string{name}, singleFile: true}
	if p.packages, err = environment.FindInScript(dir, base); err != nil {
		return nil, err
	}
	options := bundle.Options{Only: []string{base}}
	if setting := importCalls(filepath.Clean(dir)); setting != "" {
		options.Generated = map[string]string{project.FileName: fmt.Sprintf("[tool.coflux]\nimport-calls = %q\n", setting)}
	}
	p.Bundle, err = bundle.Pack(dir, options)
	return p, err
}

// importCalls returns that setting of the closest pyproject.toml. The others need the project's files,
// so they do not apply to a script, and neither do errors in them.
func importCalls(dir string) string {
	if _, err := os.Stat(filepath.Join(dir, project.FileName)); err != nil && filepath.Dir(dir) != dir {
		return importCalls(filepath.Dir(dir))
	}
	settings, _ := project.Read(dir)
	return settings.ImportCalls
}

var missingModulePattern = regexp.MustCompile(`No module named '(\w+)`)

// ExplainMissingModule adds a hint on how to deploy a module that is in the same directory as a
// single file, if the file cannot be imported without that module.
func (p *Project) ExplainMissingModule(err error) error {
	match := missingModulePattern.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	for _, sibling := range []string{match[1] + ".py", match[1]} {
		if _, statErr := os.Stat(filepath.Join(p.Dir, sibling)); statErr == nil {
			return clierr.WithHint(err, fmt.Sprintf("'coflux run' sends only one file. %s is in the same directory: send both with 'coflux deploy %s', and start the workflow with 'coflux submit %s/WORKFLOW'", sibling, human.ShortPath(p.Dir), p.Name))
		}
	}
	return err
}

// checkNameConflict returns an error if a single file would replace a project with the same name.
func (p *Project) checkNameConflict(d client.Deployment) error {
	for _, module := range d.Modules {
		if p.singleFile && module != p.Name {
			return clierr.WithHint(fmt.Errorf("deployment %s has other modules, such as %s, which %s.py would replace", p.Name, module, p.Name),
				"rename the file. With --replace, those modules are no longer available to new runs")
		}
	}
	return nil
}
