package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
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
	if p.packages, err = resolve.FindInScript(dir, base); err != nil {
		return nil, err
	}
	if p.Bundle, err = bundle.Select(dir, bundle.Options{Only: []string{base}}); err != nil {
		return nil, err
	}
	generated, root := map[string]string{}, enclosingProject(filepath.Clean(dir))
	applied, err := readScriptSettings(file, root)
	if err != nil {
		return nil, err
	}
	if generated[project.FileName], err = applied.encode(); err != nil {
		return nil, err
	}
	// The other settings need the project's files, so they do not apply, and neither do errors in them.
	settings, _ := project.Read(root)
	if settings.WorkingDirectory != "" {
		p.readWarnings = []string{fmt.Sprintf(`'coflux run' sends only one file, so working-directory = "project" does not apply, and relative paths find nothing. Use 'coflux deploy %s'`, human.ShortPath(root))}
	}
	declared := layout.Read(root)
	sources, _ := declared.Sources(nil, nil)
	relative, _ := filepath.Rel(root, file) // root contains it
	leftOut := declared.LeftOut(sources, []string{filepath.ToSlash(relative)})
	generated[bundle.LayoutFile] = layout.Encode(bundle.Layout{LeftOut: leftOut, Annotations: bundle.AnnotationsRevision})
	return p, p.Bundle.Pack(generated)
}

// enclosingProject returns the closest directory with a pyproject.toml, or else dir.
func enclosingProject(dir string) string {
	for parent := dir; ; parent = filepath.Dir(parent) {
		if _, err := os.Stat(filepath.Join(parent, project.FileName)); err == nil {
			return parent
		}
		if parent == filepath.Dir(parent) {
			return dir
		}
	}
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
