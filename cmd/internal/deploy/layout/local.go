package layout

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// LocalPath returns the search path with which nodes on this machine import modules as a deployment
// would. It writes the generated files to the empty directory out.
//
// An installed copy may have compiled or generated files, so it takes precedence: findInstalled
// returns the names that the interpreter has as a module or a distribution.
func (p *Project) LocalPath(ctx context.Context, modules []string, out string, findInstalled func(names []string) []string) (path, warnings []string, err error) {
	modules = slices.DeleteFunc(slices.Clone(modules), func(module string) bool { return strings.Contains(module, "@") }) // they have their own interpreter
	if len(modules) == 0 {
		return nil, nil, nil
	}
	files, _ := fs.Glob(os.DirFS(p.dir), "*/*.py") // the directory may be far larger than a project
	p.listed = modules
	l, _ := p.Sources(files, modules)
	l.Neighbors, warnings = p.Neighbors(l, modules)
	roots, names := l.SearchPath(p.dir)[1:], slices.Collect(maps.Keys(l.Packages))
	for _, root := range roots {
		entries, _ := os.ReadDir(root)
		for _, e := range entries {
			if name := strings.TrimSuffix(e.Name(), ".py"); modulePath.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	for _, m := range p.members {
		if m.isPackage() && m.name() != "" {
			names = append(names, m.name())
		}
	}
	var installed []string
	if len(names) > 0 {
		installed = findInstalled(names)
	}
	path = []string{p.dir}
	for _, root := range roots {
		has := func(module string) bool { return project.HasModule(root, module) }
		isNeeded := func(module string) bool {
			return has(module) && !slices.Contains(installed, strings.Split(module, ".")[0])
		}
		if !slices.ContainsFunc(installed, has) || slices.ContainsFunc(modules, isNeeded) {
			path = append(path, root)
		}
	}
	for name, dir := range l.Packages {
		if l.Packages[name] = filepath.Join(p.dir, dir); slices.Contains(installed, name) {
			delete(l.Packages, name)
		}
	}
	generated, more := p.Metadata(ctx, installed)
	p.RemoveUnusedMetadata(generated, files, modules)
	l.Commands = p.Commands(generated)
	if l.AffectsImports() || len(l.Commands) > 0 {
		generated[bundle.LayoutFile] = Encode(l)
	}
	for name, text := range generated {
		file := filepath.Join(out, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644))
	}
	if len(generated) > 0 {
		path = append(path, out)
	}
	return path, append(warnings, more...), err
}

// Encode returns the content of bundle.LayoutFile.
func Encode(l bundle.Layout) string {
	text, _ := json.Marshal(l) // it has only strings and numbers
	return string(text)
}
