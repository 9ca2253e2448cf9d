// Command python unpacks CPython 3.14, which is distributed as a Go module, into a directory and
// prints the path of its interpreter.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/kluctl/go-embed-python/python"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: python DIRECTORY")
		os.Exit(2)
	}
	embedded, err := python.NewEmbeddedPythonWithTmpDir(os.Args[1], false)
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot unpack CPython:", err)
		os.Exit(1)
	}
	fmt.Println(filepath.Join(embedded.GetExtractedPath(), "bin", "python3"))
}
