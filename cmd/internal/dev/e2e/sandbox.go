package e2e

import (
	"log"
	"os/exec"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

// MainInSandbox is Main for a package in which some tests need root. Under root, all its tests run
// in the sandbox, where they cannot download anything.
func MainInSandbox(m *testing.M) {
	EnterSandbox()
	Main(m)
}

// EnterSandbox restarts the tests in the sandbox, if they run as root.
func EnterSandbox() {
	if sandbox.Needed() {
		if out, err := exec.Command(Source(".ci/modules")).CombinedOutput(); err != nil {
			log.Fatalf("download the Go modules: %v\n%s", err, out)
		}
		sandbox.Enter()
	}
}
