package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// reference matches a name from the module as flattener.qualify writes it.
var reference = regexp.MustCompile(`«([^»]+)»\.(\w+)`)

type flattener struct {
	pkg      *types.Package
	module   string
	inModule map[string]*types.Package // by path
	imports  map[string]bool           // import specs
	declared map[string]string         // source by name
}

// flatten returns a source file that declares the exported names of pkg, and the types of the
// module to which they refer.
func flatten(pkg *types.Package, module string) string {
	f := flattener{pkg, module, map[string]*types.Package{}, map[string]bool{}, map[string]string{}}
	for _, name := range pkg.Scope().Names() {
		if obj := pkg.Scope().Lookup(name); obj.Exported() {
			f.declare(obj)
		}
	}
	out := "package " + pkg.Name() + "\n" + strings.Join(slices.Sorted(maps.Keys(f.imports)), "")
	for _, name := range slices.Sorted(maps.Keys(f.declared)) {
		out += f.declared[name]
	}
	return out
}

// declare adds the declaration of obj unless it exists, and returns its name in the file. A moved
// type takes the place of its alias. Other types from other packages get unexported names.
func (f flattener) declare(obj types.Object) string {
	name := obj.Name()
	if moved := f.movedType(name); moved != nil && (obj == moved || obj.Pkg() == f.pkg) {
		obj = moved
	} else if obj.Pkg() != f.pkg {
		name = obj.Pkg().Name() + "_" + name
	}
	if _, ok := f.declared[name]; !ok {
		f.declared[name] = "" // types can be recursive
		f.declared[name] = reference.ReplaceAllStringFunc(f.source(obj), func(s string) string {
			m := reference.FindStringSubmatch(s)
			return f.declare(f.inModule[m[1]].Scope().Lookup(m[2]))
		})
	}
	return name
}

// movedType returns the type of the same name, elsewhere in the module, for which name is an alias.
func (f flattener) movedType(name string) types.Object {
	alias, ok := f.pkg.Scope().Lookup(name).(*types.TypeName)
	if !ok || !alias.IsAlias() {
		return nil
	}
	named, ok := types.Unalias(alias.Type()).(*types.Named)
	if !ok || named.Obj().Name() != name || !f.isInModule(named.Obj().Pkg()) {
		return nil
	}
	return named.Obj()
}

func (f flattener) source(obj types.Object) string {
	const body = " { panic(0) }\n"
	source := types.ObjectString(obj, f.qualify)
	switch obj := obj.(type) {
	case *types.Func:
		return source + body
	case *types.Const:
		source, _, _ = strings.Cut(source, " untyped ")
		return source + " = " + obj.Val().ExactString() + "\n"
	}
	source += "\n"
	if named, ok := obj.Type().(*types.Named); ok && named.Obj() == obj {
		for m := range named.Methods() {
			if m.Exported() {
				receiver := types.TypeString(m.Signature().Recv().Type(), f.qualify)
				signature := strings.TrimPrefix(types.TypeString(m.Type(), f.qualify), "func")
				source += "func (_ " + receiver + ") " + m.Name() + signature + body
			}
		}
	}
	return source
}

func (f flattener) qualify(p *types.Package) string {
	if f.isInModule(p) {
		f.inModule[p.Path()] = p
		return "«" + p.Path() + "»"
	}
	f.imports[fmt.Sprintf("import %q\n", p.Path())] = true
	return p.Name()
}

func (f flattener) isInModule(p *types.Package) bool {
	return p != nil && strings.HasPrefix(p.Path()+"/", f.module+"/")
}
