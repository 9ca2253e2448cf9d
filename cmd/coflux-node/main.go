// Command coflux-node runs one node of the mesh. It is for 'go run' and 'go install': releases
// contain only coflux, which does the same when it is started under this name.
package main

import (
	"os"

	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

func main() {
	if supervisor.Main() {
		return
	}
	os.Exit(daemon.RunProgram())
}
