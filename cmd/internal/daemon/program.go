package daemon

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/platform"
)

const programName = "coflux-node"

// IsProgramName reports whether a process with this argv[0] was started as coflux-node. A copy or
// a link may have a suffix, such as a version.
func IsProgramName(arg0 string) bool {
	return strings.HasPrefix(filepath.Base(arg0), programName)
}

// RunProgram runs this process as coflux-node and returns its exit status.
func RunProgram() int {
	platform.SetProcessName(filepath.Base(os.Args[0])) // its executable can be coflux
	if isFirstRun(os.Args[1:], os.Environ(), isTerminal(os.Stdin) && isTerminal(os.Stdout)) {
		execDevMesh()
	}
	return Main(programName, os.Args[1:], os.LookupEnv, os.Stdout, os.Stderr)
}
