//go:build linux && portable

package pyexec

import (
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// Python is made to resemble that of macOS.
func init() {
	dir, _ := filepath.Abs("sdk/tests/macos") // the working directory exists
	if os.Getenv(supervisor.BootEnv) == "" {  // not in a copy of this program that starts an executor
		os.Setenv("PYTHONPATH", dir)
	}
}
