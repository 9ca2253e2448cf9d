package layers

import (
	"os"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// The CLI compiles for macOS and Windows. Checking its types takes a fraction of the time of building
// it, which the shard cli does.
func TestClientCompilesForOtherSystems(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for _, system := range []string{"darwin", "windows"} {
		config := &packages.Config{Context: t.Context(), Mode: packages.LoadAllSyntax, Env: append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")}
		loaded, err := packages.Load(config, module+"/cmd/coflux")
		if err != nil || len(loaded) != 1 {
			t.Fatalf("%s: loaded %d packages: %v", system, len(loaded), err)
		}
		for p := range packages.Postorder(loaded) {
			for _, err := range p.Errors {
				t.Errorf("%s: %v", system, err)
			}
		}
	}
}
