// Command launcher is coflux-node in wheels, which cannot contain links. It replaces itself with the
// coflux in its directory, which runs a node under that name. A script could not set argv[0]
// portably, and its interpreter would change the environment.
package main

import (
	"os"
	"path/filepath"
	"syscall"
)

func main() {
	err := execNode()
	_, _ = os.Stderr.WriteString("coflux-node needs the program coflux in the same directory: " + err.Error() + "\n")
	os.Exit(1)
}

// execNode returns only on failure.
func execNode() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	self, err = filepath.EvalSymlinks(self) // uv and pipx put a link on PATH
	if err != nil {
		return err
	}
	dir := filepath.Dir(self)
	program := filepath.Join(dir, "coflux")
	args := append([]string{filepath.Join(dir, "coflux-node")}, os.Args[1:]...)
	return &os.PathError{Op: "exec", Path: program, Err: syscall.Exec(program, args, os.Environ())}
}
