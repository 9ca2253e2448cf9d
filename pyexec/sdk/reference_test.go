package sdk

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/docs/reference"
)

var update = flag.Bool("update", false, "regenerate the reference")

// TestReference compares node/docs/reference-python.md with the signatures and docstrings of the
// package.
func TestReference(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	cmd := exec.Command(cmp.Or(os.Getenv("COFLUX_TEST_PYTHON"), "python3"), "tests/reference.py")
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, stderr.String())
	}
	reference.CheckUpToDate(t, "reference-python.md", string(text), "./pyexec/sdk -run TestReference", *update)
}
