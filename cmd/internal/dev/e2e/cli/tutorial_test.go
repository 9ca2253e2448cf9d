//go:build e2e

package cli

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestTutorial(t *testing.T) {
	t.Parallel()
	if e2e.LibrariesPython() == "" {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with pytest")
	}
	e2e.FollowTutorial(t)
}
