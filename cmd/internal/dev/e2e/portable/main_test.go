//go:build e2e

package portable

import (
	"log"
	"os"
	"os/exec"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestMain(m *testing.M) {
	resembleMacOS()
	if e2e.LibrariesPython() == "" {
		python, err := exec.LookPath("python3")
		if err != nil {
			log.Fatal(err)
		}
		os.Setenv("COFLUX_TEST_PYTHON", python)
	}
	e2e.MainPortable(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
