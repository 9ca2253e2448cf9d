package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// singleImporter is an importer that provides one package.
type singleImporter struct{ pkg *types.Package }

func (s singleImporter) Import(string) (*types.Package, error) { return s.pkg, nil }

func typeCheck(t *testing.T, path, source string, imported *types.Package) *types.Package {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, 0)
	if err != nil {
		t.Fatalf("%v\n%s", err, source)
	}
	pkg, err := (&types.Config{Importer: singleImporter{imported}}).Check(path, files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatalf("%v\n%s", err, source)
	}
	return pkg
}

func TestMovedTypesFlattenIdentically(t *testing.T) {
	const moved = `
		type Retention struct{ Runs int }
		type Run struct{ Retention; Parent *Run }
		func (r *Run) Done() bool { return true }
		type Page[T any] struct{ Items []T }
		func (p Page[T]) First() T { return p.Items[0] }
	`
	const unmoved = `
		const Version = "0.11"
		type Alias = Run
		func List(Retention) Page[Alias] { return Page[Run]{} }
	`
	const aliases = `package client
		import "example.com/new/apitype"
		type Run = apitype.Run
		type Page[T any] = apitype.Page[T]
	`
	before := flatten(typeCheck(t, "example.com/old/client", "package client"+moved+unmoved, nil), "example.com/old")
	typeCheck(t, "flat", before, nil)
	for _, want := range []string{`const Version = "0.11"`, "Retention; Parent *Run", ") Done() bool", ") First() T", "func List(Retention) Page[Alias]"} {
		if !strings.Contains(before, want) {
			t.Errorf("%q is missing from:\n%s", want, before)
		}
	}

	apitype := typeCheck(t, "example.com/new/apitype", "package apitype"+moved+"type Unrelated int", nil)
	after := flatten(typeCheck(t, "example.com/new/client", aliases+"type Retention = apitype.Retention"+unmoved, apitype), "example.com/new")
	if after != before {
		t.Errorf("before the move:\n%s\nafter the move:\n%s", before, after)
	}

	withoutAlias := flatten(typeCheck(t, "example.com/new/client", aliases, apitype), "example.com/new")
	if typeCheck(t, "flat", withoutAlias, nil).Scope().Lookup("Retention") != nil {
		t.Errorf("a type without an alias is still exported:\n%s", withoutAlias)
	}
}
