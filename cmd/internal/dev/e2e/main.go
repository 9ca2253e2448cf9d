package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/testpython"
	"go.uber.org/goleak"
)

// Bin is the directory that holds the programs under test.
var Bin string

// Main builds the programs, runs the tests and exits. Each package calls it from TestMain.
func Main(m *testing.M) { runTests(m, "current", nil) }

// MainPortable is like Main, but the programs have the portable backend.
func MainPortable(m *testing.M) { runTests(m, "portable", []string{"-tags=portable"}) }

func runTests(m *testing.M, version string, buildFlags []string) {
	flag.Parse()
	// The tests wait for other processes most of the time.
	if err := flag.Set("test.parallel", strconv.Itoa(4)); err != nil {
		panic(err)
	}
	go launcher()
	var err error
	Bin, err = os.MkdirTemp("", "coflux-e2e-bin-")
	if built := os.Getenv("COFLUX_TEST_PROGRAMS"); err == nil && built != "" { // where building is too slow
		err = os.CopyFS(Bin, os.DirFS(built))
	} else if err == nil {
		err = buildPrograms(Bin, version, Source(), buildFlags, "coflux")
		if err == nil {
			err = os.Symlink("coflux", filepath.Join(Bin, "coflux-node")) // as in a release
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		_ = os.RemoveAll(Bin)
		os.Exit(1)
	}
	code := testpython.Wrap(m).Run()
	close(launches)
	_ = os.RemoveAll(Bin)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// LibrariesPython returns an interpreter with NumPy, pandas, pydantic and cloudpickle, or "" if the
// tests were not given one.
func LibrariesPython() string { return os.Getenv("COFLUX_TEST_PYTHON") }
