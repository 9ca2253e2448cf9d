// Package testpython provides tests with a Python that has only the standard library.
//
// The tests start Python thousands of times. Without this package, each start would also pay for
// the launcher script of a version manager such as pyenv and for the .pth files of installed
// packages, and results would depend on what the developer has installed.
package testpython

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// M runs the tests of a package. It is the interface that goleak and testscript accept in place of
// a *testing.M.
type M interface{ Run() int }

// Wrap returns an M that runs m with an empty virtual environment first on PATH.
func Wrap(m M) M { return wrapped{m} }

type wrapped struct{ m M }

func (w wrapped) Run() int {
	dir, err := os.MkdirTemp("", "coflux-test-python-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = activate(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "the tests need Python 3.10 or newer as python3:", err)
		return 1
	}
	return w.m.Run()
}

// activate creates the virtual environment in dir and makes it the default for nodes and commands.
func activate(dir string) error {
	if out, err := exec.Command("python3", "-m", "venv", "--without-pip", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("python3 -m venv: %w\n%s", err, out)
	}
	if err := os.Chmod(dir, 0o755); err != nil { // some tests run tasks as another user
		return err
	}
	// The first takes precedence over PATH. The second would hide output that is lost in a buffer.
	for _, name := range []string{"VIRTUAL_ENV", "PYTHONUNBUFFERED"} {
		if err := os.Unsetenv(name); err != nil {
			return err
		}
	}
	return os.Setenv("PATH", filepath.Join(dir, "bin")+string(os.PathListSeparator)+os.Getenv("PATH"))
}
