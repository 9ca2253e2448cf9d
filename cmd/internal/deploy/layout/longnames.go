package layout

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// LongNames returns the default names of the modules that a source directory would rename, such as
// lib.shop.flows. It returns nil if the deployment's current modules have the short names.
func (p *Project) LongNames(files, current []string) (names []string) {
	var plain bundle.Layout
	l, _ := p.Sources(files, nil)
	if len(l.Path) == 0 && len(l.Packages) == 0 {
		return nil
	}
	modules, _, _ := plain.Modules(p.dir, files) // packing reports unreadable files
	for _, m := range modules {
		switch short := l.ModuleName(p.dir, plain.Locate(p.dir, m.Name)); {
		case short == m.Name:
		case slices.Contains(current, short) && !slices.Contains(current, m.Name):
			return nil
		default:
			names = append(names, m.Name)
		}
	}
	return names
}

var unindentedImport = regexp.MustCompile(`(?m)^(?:from\s+(\w+)|import\s+([\w., ]+))`)

// AddShortNames lets functions and entry points import modules with long names by their short ones,
// as if they were neighbors. It skips a directory whose short names are imported at the top of a
// file: either those are installed, or the import should fail, so that the modules are renamed.
func (p *Project) AddShortNames(l *bundle.Layout, files []string) {
	for _, m := range p.members {
		for _, s := range m.sources() {
			pkg := l.ModuleName(p.dir, path.Join(s.dir, "__init__.py"))
			if s.pkg != "" || m.needsBuild() || l.Neighbors[pkg] != nil || slices.Contains(l.SearchPath(p.dir), filepath.Join(p.dir, s.dir)) || !p.hasServedModule(s, files, nil) {
				continue
			}
			isShort := func(name string) bool { return name != "" && findModule(p.dir, s.dir, name) != "" }
			isUsed, atTop := m.pyproject.Get("project.entry-points") != nil || m.pyproject.Get("tool.poetry.plugins") != nil, false
			for _, file := range files {
				if !bundle.MayBeServed(file) || !slices.ContainsFunc(topLevelImports(p.dir, file), isShort) {
					continue
				}
				isUsed = true
				source, _ := os.ReadFile(filepath.Join(p.dir, file))
				for _, match := range unindentedImport.FindAllStringSubmatch(string(source), -1) {
					atTop = atTop || slices.ContainsFunc(strings.FieldsFunc(match[1]+match[2], func(r rune) bool { return strings.ContainsRune("., ", r) }), isShort)
				}
			}
			if isUsed && !atTop {
				l.Neighbors[pkg] = []string{}
			}
		}
	}
}
