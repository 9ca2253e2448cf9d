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

// await polls until missing, which describes what is still missing, returns "".
func await(t *testing.T, timeout time.Duration, missing func() string) {
	t.Helper()
	if what := poll(timeout, missing); what != "" {
		t.Fatalf("after %s: %s", timeout, what)
	}
}

func poll(timeout time.Duration, missing func() string) string {
	start := time.Now()
	for {
		what := missing()
		if what == "" || time.Since(start) > timeout {
			return what
		}
		// Back off, or the polls take more CPU time than what they wait for.
		time.Sleep(min(5*time.Millisecond+time.Since(start)/10, 40*time.Millisecond))
	}
}
