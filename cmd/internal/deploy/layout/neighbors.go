package layout

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// Neighbors returns the value of bundle.Layout.Neighbors for the served modules. It warns about
// imports that find another module than they do in a script.
func (p *Project) Neighbors(l bundle.Layout, modules []string) (neighbors map[string][]string, warnings []string) {
	type script struct{ file, dir, pkg string } // dir is the first entry of its sys.path
	var pending []script
	for _, module := range modules {
		for _, file := range p.filesAt(l.Locate(p.dir, module)) {
			pkg := l.ModuleName(p.dir, file)
			if path.Base(file) != "__init__.py" {
				pkg = pkg[:max(0, strings.LastIndexByte(pkg, '.'))]
			}
			pending = append(pending, script{file, path.Dir(file), pkg})
		}
	}
	neighbors, seen := map[string][]string{}, map[[2]string]bool{}
	for ; len(pending) > 0; pending = pending[1:] {
		s := pending[0]
		_, err := os.Stat(filepath.Join(p.dir, s.dir, "__init__.py"))
		isPackage := err == nil
		for _, name := range topLevelImports(p.dir, s.file) {
			if seen[[2]string{s.dir, name}] {
				continue
			}
			seen[[2]string{s.dir, name}] = true
			neighbor := findModule(p.dir, s.dir, name)
			if neighbor == "" || neighbor == path.Join(s.dir, name+".py") && slices.Contains(topLevelImports(p.dir, neighbor), name) {
				continue // shop/celery.py imports the library
			}
			other := l.Locate(p.dir, name)
			if other == "" && slices.Contains(stdlib, name) {
				other = "the standard library"
			}
			switch {
			case other == neighbor:
			case other == "" && s.pkg != "":
				neighbors[s.pkg] = append(neighbors[s.pkg], name)
			default:
				if !isPackage && strings.HasSuffix(neighbor, ".py") && !strings.HasPrefix(s.pkg+".", name+".") {
					warnings = append(warnings, fmt.Sprintf("%s imports %s from %s, but as a script it would import %s. If it needs that file, rename the file", s.file, name, other, neighbor))
				}
				continue
			}
			for _, file := range p.filesAt(neighbor) {
				pending = append(pending, script{file, s.dir, s.pkg})
			}
		}
	}
	return neighbors, warnings
}

// filesAt returns the file of a module, or the files of a package, given its location.
func (p *Project) filesAt(location string) (files []string) {
	_ = fs.WalkDir(os.DirFS(p.dir), strings.TrimSuffix(location, "/__init__.py"), func(file string, _ fs.DirEntry, err error) error {
		if err == nil && (bundle.MayBeServed(file) || file == location && strings.HasSuffix(file, ".py")) {
			files = append(files, file)
		}
		return nil
	})
	return files
}

// findModule is like bundle.Layout.Locate, for a top-level module in one subdirectory.
func findModule(dir, subdir, name string) string {
	for _, file := range []string{name + "/__init__.py", name + ".py"} {
		if _, err := os.Stat(filepath.Join(dir, subdir, file)); err == nil {
			return path.Join(subdir, file)
		}
	}
	if project.HasModule(filepath.Join(dir, subdir), name) {
		return path.Join(subdir, name)
	}
	return ""
}

func topLevelImports(dir, file string) []string {
	names := bundle.Imports(dir, file)
	for i, name := range names {
		names[i], _, _ = strings.Cut(name, ".")
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "coflux" })
}

// LeftOut returns the value of bundle.Layout.LeftOut, if only the given files are sent.
func (p *Project) LeftOut(l bundle.Layout, files []string) map[string]string {
	sent, leftOut := map[string]bool{".": true}, map[string]string{}
	for _, file := range files {
		for ; !sent[file]; file = path.Dir(file) {
			sent[file] = true
		}
	}
	for _, file := range files {
		if !strings.HasSuffix(file, ".py") {
			continue
		}
		for _, name := range topLevelImports(p.dir, file) {
			if slices.Contains(stdlib, name) {
				continue
			}
			for _, location := range []string{l.Locate(p.dir, name), findModule(p.dir, path.Dir(file), name)} {
				if location != "" && !sent[location] {
					leftOut[name] = strings.TrimSuffix(location, "/__init__.py")
				}
			}
		}
	}
	return leftOut
}
