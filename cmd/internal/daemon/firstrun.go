package daemon

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// hello is the example module for a first run.
//
//go:embed hello_coflux.py
var hello []byte

const helloFile = "hello_coflux.py"

// isFirstRun reports whether the program appears to have been started just to try it: on a
// terminal, with no settings and no state from an earlier start.
func isFirstRun(args, environment []string, terminal bool) bool {
	if len(args) > 0 || !terminal {
		return false
	}
	for _, variable := range environment {
		if strings.HasPrefix(variable, "COFLUX_") {
			return false
		}
	}
	_, err := os.Stat("coflux-data")
	return errors.Is(err, fs.ErrNotExist)
}

// execDevMesh replaces this process with 'coflux dev', which runs three local nodes until Ctrl-C.
// It returns if coflux is not in the same directory as this program.
func execDevMesh() {
	program, err := os.Executable()
	if err != nil {
		return
	}
	program = filepath.Join(filepath.Dir(program), "coflux")
	if _, err := os.Stat(program); err != nil {
		return
	}
	if _, err := os.Stat(helloFile); errors.Is(err, fs.ErrNotExist) {
		if err := os.WriteFile(helloFile, hello, 0o644); err != nil {
			_ = os.Remove(helloFile) // the next start would import a truncated file
			fmt.Fprintln(os.Stderr, "cannot write the example workflow:", err)
			return
		}
		fmt.Printf("Wrote %s, an example workflow.\n", helloFile)
	}
	fmt.Println("Starting three nodes to try things out. 'coflux-node --help' explains how to start a real node.")
	args := []string{"coflux", "dev", "--nodes", "3", "--repo", strings.TrimSuffix(helloFile, ".py")}
	_ = syscall.Exec(program, args, os.Environ()) // returns only on failure, in which case the program runs as a regular node
}
