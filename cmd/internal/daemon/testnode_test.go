package daemon

import (
	"strings"
	"testing"
)

// Skipping time must be out of reach for a real mesh, so a test node cannot be given its directory.
func TestTestNodeTakesNoSettings(t *testing.T) {
	var output strings.Builder
	noEnv := func(string) (string, bool) { return "", false }
	status := Main("coflux-node", []string{"pytest-node", "--data-dir", t.TempDir()}, noEnv, &output, &output)
	if status != exitUsage || !strings.Contains(output.String(), "coflux_mesh fixture") {
		t.Errorf("status %d: %s", status, output.String())
	}
}
