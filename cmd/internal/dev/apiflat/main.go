// Apiflat prints the API of the package in a directory as one Go file without function bodies.
// Types from other packages of the same module are copied into it.
//
// .ci/apidiff compares such files. Given the packages themselves, apidiff reports a type that has
// moved behind an alias as incompatible, and no longer compares its fields and methods.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: apiflat DIRECTORY")
	}
	list := exec.Command("go", "list", "-export", "-f", "{{.Module.Path}}\n{{.ImportPath}}\n{{.Export}}")
	list.Dir, list.Stderr = os.Args[1], os.Stderr
	out, err := list.Output()
	if err != nil {
		log.Fatalf("go list: %v", err)
	}
	lines := strings.Split(string(out), "\n")
	module, path, export := lines[0], lines[1], lines[2]
	open := func(string) (io.ReadCloser, error) { return os.Open(export) }
	pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
	if err != nil {
		log.Fatalf("import %s: %v", path, err)
	}
	fmt.Print(flatten(pkg, module))
}
