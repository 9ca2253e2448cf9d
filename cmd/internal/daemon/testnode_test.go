package daemon

import (
	"strings"
	"testing"
)

// A test node rejects --data-dir, so that time skipping can never affect the data of a real mesh.
func TestTestNodeRejectsFlags(t *testing.T) {
	var output strings.Builder
	noEnv := func(string) (string, bool) { return "", false }
	status := Main("coflux-node", []string{"pytest-node", "--data-dir", t.TempDir()}, noEnv, &output, &output)
	if status != exitUsage || !strings.Contains(output.String(), "coflux_mesh fixture") {
		t.Errorf("status %d: %s", status, output.String())
	}
}
