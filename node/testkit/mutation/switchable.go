package mutation

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// Compiling and linking take much longer than a test that fails. So all bugs in Go functions go
// into one build, and this environment variable names the one that is active.
const activeVariable = "TEST_MUTATION"

const activeSource = `package %s

import "os"

var activeMutation = os.Getenv(%q)
`

// overlay holds the contents that replace or add files in a build, by absolute path.
type overlay map[string]string

// insertion is text to add to a file at a byte offset.
type insertion struct {
	offset int
	text   string
}

// switchable returns the sources of a build in which activeVariable selects a bug, and the names of
// the bugs that it contains. Each other bug needs a build of its own.
func switchable(root string, bugs []Bug) (overlay, map[string]bool) {
	files, included, insertions := overlay{}, map[string]bool{}, map[string][]insertion{}
	for _, b := range bugs {
		path := filepath.Join(root, b[2])
		original, _, err := b.apply(root)
		if err != nil || filepath.Ext(path) != ".go" {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, original, parser.SkipObjectResolution)
		if err != nil {
			continue
		}
		if branch, ok := b.branch(file, original); ok {
			files[path], included[b[0]], insertions[path] = original, true, append(insertions[path], branch)
			files[filepath.Join(filepath.Dir(path), "active_mutation.go")] = fmt.Sprintf(activeSource, file.Name, activeVariable)
		}
	}
	for path, list := range insertions {
		slices.SortFunc(list, func(a, b insertion) int { return cmp.Compare(b.offset, a.offset) })
		for _, in := range list {
			files[path] = files[path][:in.offset] + in.text + files[path][in.offset:]
		}
	}
	return files, included
}

// branch returns a statement for the start of the function that contains the bug. If the bug is
// active, the statement runs the mutated body instead of the original.
func (b Bug) branch(file *ast.File, source string) (insertion, bool) {
	offset := func(pos token.Pos) int { return int(pos - file.FileStart) }
	text := func(node ast.Node) string { return source[offset(node.Pos()):offset(node.End())] }
	start := strings.Index(source, b[3])
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Body == nil || start <= offset(fn.Body.Lbrace) || start+len(b[3]) > offset(fn.Body.Rbrace) {
			continue
		}
		body := strings.Replace(text(fn.Body), b[3], b[4], 1)
		if strings.Contains(body, "recover()") || shadowsItsTypes(fn.Type) { // recover depends on the caller
			break
		}
		// A function literal with the same parameters keeps the scopes of variables and labels.
		var parameters, arguments []string
		for _, field := range fn.Type.Params.List {
			kind := text(field.Type)
			if variadic, ok := field.Type.(*ast.Ellipsis); ok {
				kind = "[]" + text(variadic.Elt)
			}
			for _, name := range field.Names {
				if name.Name != "_" {
					parameters, arguments = append(parameters, name.Name+" "+kind), append(arguments, name.Name)
				}
			}
		}
		results, statement := "", "%s; return"
		if fn.Type.Results != nil {
			results, statement = text(fn.Type.Results), "return %s"
		}
		call := fmt.Sprintf("func(%s) %s %s(%s)", strings.Join(parameters, ", "), results, body, strings.Join(arguments, ", "))
		return insertion{offset(fn.Body.Lbrace) + 1, fmt.Sprintf("if activeMutation == %q { "+statement+" };", b[0], call)}, true
	}
	return insertion{}, false
}

// shadowsItsTypes reports whether a name occurs in a signature both as a parameter and in a type, so
// that the signature cannot be repeated in the body.
func shadowsItsTypes(signature *ast.FuncType) bool {
	fields := signature.Params.List
	if signature.Results != nil {
		fields = slices.Concat(fields, signature.Results.List)
	}
	var names, types []string
	for _, field := range fields {
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
		for node := range ast.Preorder(field.Type) {
			if ident, ok := node.(*ast.Ident); ok {
				types = append(types, ident.Name)
			}
		}
	}
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(types, name) })
}
