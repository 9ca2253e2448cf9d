//go:build !linux || portable

package daemon

import (
	"fmt"
	"io"
)

// RunAsInit refuses to run as the first process of a container, and returns an exit status.
func RunAsInit(stderr io.Writer) int {
	fmt.Fprintln(stderr, "this build of the node is for development, and cannot be the first process of a container: use the build for Linux")
	return exitUsage
}
