//go:build linux && portable

package pyexec

import (
	"os"
	"path/filepath"
)

// emulatePython makes Python resemble that of macOS.
func emulatePython() {
	dir, _ := filepath.Abs("sdk/tests/macos") // the working directory exists
	os.Setenv("PYTHONPATH", dir)
}
