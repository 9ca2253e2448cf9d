package interpreter

import (
	"encoding/json"
	"os/exec"
	"testing"
)

func TestProbeNamesMacs(t *testing.T) {
	const mac = `import os, site, subprocess, sys
product = sys.argv.pop().encode()
sys.platform = "darwin"
os.uname = lambda: ("Darwin", "laptop", "24.1.0", "Darwin Kernel", "arm64")
subprocess.check_output = lambda argv, env: product
`
	for product, want := range map[string]string{"15.1.1\n": "arm64 macos 15", "26.0\n": "arm64 macos 26", "": "arm64 macos"} {
		out, err := exec.Command("python3", "-c", mac+probeScript, product).Output()
		if err != nil {
			t.Fatal(err)
		}
		var p Probe
		if err := json.Unmarshal(out, &p); err != nil || p.Platform != want {
			t.Errorf("%q: got %q, %v, want %q", product, p.Platform, err, want)
		}
	}
}
