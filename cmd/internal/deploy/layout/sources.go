package layout

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// Sources returns a layout with the project's source directories.
//
// A source directory shortens the names of its modules, such as lib.shop.flows to shop.flows. It is
// left out if a long name is among the served modules or in an import statement, because workflows
// must keep their names, and a file with two names would run its schedules twice.
func (p *Project) Sources(files, served []string) (l bundle.Layout, notes []string) {
	var sources []source
	used := p.usedMembers(files, served)
	for i, m := range p.members {
		if i == 0 && m.needsBuild() && !p.IsBuilt {
			continue
		}
		for _, s := range m.sources() {
			// The search path precedes the standard library, so an unrelated application must not be on it.
			if i == 0 || m.isPackage() && used[m.rel] && !p.shadowsStdlib(s) && !p.prefersWheel(m, s, files) || p.hasServedModule(s, files, served) {
				sources = append(sources, s)
			}
		}
	}
	defaults := l.SearchPath(p.dir)
	sources = slices.DeleteFunc(sources, func(s source) bool { return s.pkg == "" && slices.Contains(defaults, filepath.Join(p.dir, s.dir)) })
	var imported []string
	if len(sources) > 0 {
		for _, file := range files {
			if bundle.MayBeServed(file) {
				imported = append(imported, bundle.Imports(p.dir, file)...)
			}
		}
		slices.Sort(imported)
		imported = slices.Compact(imported)
	}
	var long, short []string // one module of each source that is left out
	servedFiles, importedFiles := p.locateAll(served), p.locateAll(imported)
	for _, s := range sources {
		extended := bundle.Layout{Path: slices.Clone(l.Path), Packages: maps.Clone(l.Packages)}
		s.addTo(&extended)
		isRenamed := func(m located) bool {
			if s.dir != "." && !strings.HasPrefix(m.file+"/", s.dir+"/") {
				return false
			}
			if strings.HasSuffix(m.file, ".py") {
				return extended.ModuleName(p.dir, m.file) != m.name
			}
			return extended.Locate(p.dir, m.name) == m.file // otherwise, it is a member named like its package
		}
		if i := slices.IndexFunc(importedFiles, isRenamed); i >= 0 {
			if !slices.ContainsFunc(served, func(name string) bool { return l.Locate(p.dir, name) == "" && extended.Locate(p.dir, name) != "" }) {
				continue
			}
			notes = append(notes, fmt.Sprintf("the project imports %s, but the modules in %s are served without that directory in their names. Change the import, or it loads a second copy", importedFiles[i].name, s.dir))
		}
		if i := slices.IndexFunc(servedFiles, isRenamed); i < 0 {
			l = extended
		} else {
			m := servedFiles[i]
			long, short = append(long, m.name), append(short, extended.ModuleName(p.dir, m.file))
		}
	}
	if len(long) > 0 {
		notes = append(notes, fmt.Sprintf(`%s is named after its path, but the project's tool imports it as %s. To use such names for workflows, list all modules in [tool.coflux], as in modules = ["%s"]`,
			long[0], short[0], strings.Join(short, `", "`)))
	}
	for _, dir := range p.shadowedDirs(l, files) {
		source{dir: dir}.addTo(&l)
	}
	return l, notes
}

func (p *Project) shadowsStdlib(s source) bool {
	return s.pkg == "" && slices.ContainsFunc(stdlib, func(name string) bool {
		return name != "test" && strings.HasSuffix(findModule(p.dir, s.dir, name), ".py")
	})
}

func (p *Project) hasServedModule(s source, files, served []string) bool {
	var l bundle.Layout
	s.addTo(&l)
	isOutside := func(file string) bool { return !strings.HasPrefix(file, s.dir+"/") }
	found, _, _ := l.Modules(p.dir, slices.DeleteFunc(slices.Clone(files), isOutside))
	return len(found) > 0 || slices.ContainsFunc(served, func(module string) bool { return !isOutside(l.Locate(p.dir, module)) })
}

type located struct{ name, file string }

// locateAll returns the modules that can be imported without a layout.
func (p *Project) locateAll(modules []string) (found []located) {
	for _, name := range modules {
		if file := (bundle.Layout{}).Locate(p.dir, name); file != "" {
			found = append(found, located{name, file})
		}
	}
	return found
}

func (s source) addTo(l *bundle.Layout) {
	switch {
	case s.pkg != "" && l.Packages == nil:
		l.Packages = map[string]string{s.pkg: s.dir}
	case s.pkg != "":
		l.Packages[s.pkg] = s.dir
	case !slices.Contains(l.Path, s.dir):
		l.Path = append(l.Path, s.dir)
	}
}

// shadowedDirs returns the directories with modules to serve that cannot be packages, because the
// standard library has their name, such as code.
func (p *Project) shadowedDirs(l bundle.Layout, files []string) (dirs []string) {
	for _, file := range files {
		top, _, isNested := strings.Cut(file, "/")
		if !isNested || !slices.Contains(stdlib, top) || slices.Contains(dirs, top) || slices.Contains(files, path.Join(top, "__init__.py")) {
			continue
		}
		if p.listed != nil && !p.hasServedModule(source{dir: top}, nil, p.listed) {
			continue
		}
		if found, _, _ := l.Modules(p.dir, []string{file}); len(found) > 0 && strings.HasPrefix(found[0].Name, top+".") && !p.shadowsStdlib(source{dir: top}) {
			dirs = append(dirs, top)
		}
	}
	return dirs
}
