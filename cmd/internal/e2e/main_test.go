package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/testpython"
	"go.uber.org/goleak"
)

// bin is the directory that holds the programs under test.
var bin string

func TestMain(m *testing.M) {
	flag.Parse()
	// The tests wait for other processes most of the time.
	if err := flag.Set("test.parallel", strconv.Itoa(4)); err != nil {
		panic(err)
	}
	go launcher()
	var err error
	if bin, err = os.MkdirTemp("", "coflux-e2e-bin-"); err == nil {
		err = build(bin)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		_ = os.RemoveAll(bin)
		os.Exit(1)
	}
	code := testpython.Wrap(m).Run()
	close(launches)
	removeBridges()
	_ = os.RemoveAll(bin)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// build builds the programs, once for all tests.
func build(dir string) error {
	cmd := exec.Command("go", "build", "-buildvcs=false", "-o", dir+string(filepath.Separator), "./cmd/coflux", "./cmd/coflux-node")
	cmd.Dir = filepath.Join("..", "..", "..")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return nil
}

// slow skips a long-running test unless COFLUX_SLOW is set.
func slow(t *testing.T) {
	t.Helper()
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("slow test; set COFLUX_SLOW=1 to run it")
	}
}

// await polls check until it returns "". A non-empty result describes what is still missing.
func await(t *testing.T, timeout time.Duration, check func() string) {
	t.Helper()
	if problem := poll(timeout, check); problem != "" {
		t.Fatalf("after %s: %s", timeout, problem)
	}
}

func poll(timeout time.Duration, check func() string) string {
	start := time.Now()
	for {
		problem := check()
		if problem == "" || time.Since(start) > timeout {
			return problem
		}
		// Back off, or polling would use more CPU time than the work being waited for.
		time.Sleep(min(5*time.Millisecond+time.Since(start)/10, 40*time.Millisecond))
	}
}
