package layers

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// Both programs compile for macOS, and the CLI for Windows. Checking their types takes a fraction of
// the time of building them, which the shards cli and portable do, for each CPU.
func TestClientCompilesForOtherSystems(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	const cli, node = module + "/cmd/coflux", module + "/cmd/coflux-node"
	for platform, programs := range map[string][]string{"darwin/arm64": {cli, node}, "windows/amd64": {cli}} {
		system, arch, _ := strings.Cut(platform, "/")
		config := &packages.Config{Context: t.Context(), Mode: packages.LoadAllSyntax, Env: append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")}
		loaded, err := packages.Load(config, programs...)
		if err != nil || len(loaded) != len(programs) {
			t.Fatalf("%s: loaded %d packages: %v", platform, len(loaded), err)
		}
		for p := range packages.Postorder(loaded) {
			for _, err := range p.Errors {
				t.Errorf("%s: %v", platform, err)
			}
		}
	}
}
