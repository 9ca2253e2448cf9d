//go:build e2e

package replay

import (
	_ "embed" // for sagaModule
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

//go:embed testdata/saga/shop.py
var sagaModule string

// sagaShop is a node with the project in testdata/saga, and the file of its effects.
type sagaShop struct {
	*e2e.Node
	log string
}

func startSagaShop(t *testing.T) *sagaShop {
	t.Helper()
	m := e2e.StartMesh(t, 1)
	s := &sagaShop{m.Running()[0], filepath.Join(m.Dir, "shop.log")}
	s.deploy()
	return s
}

// deploy deploys the project after replacing pairs of texts.
func (s *sagaShop) deploy(edits ...string) {
	s.Mesh.T.Helper()
	source := strings.NewReplacer(edits...).Replace(sagaModule)
	s.ExpectCLI(``, "deploy", s.Mesh.WriteProject("shop", map[string]string{"shop.py": source}))
}

// expectEffects waits for the effects since its last call.
func (s *sagaShop) expectEffects(want string) {
	s.Mesh.T.Helper()
	e2e.Await(s.Mesh.T, e2e.WaitTimeout, func() string {
		if text, _ := os.ReadFile(s.log); strings.Join(strings.Fields(string(text)), " ") != want {
			return "the effects are " + string(text) + ", not " + want
		}
		return ""
	})
	s.Mesh.Must(os.WriteFile(s.log, nil, 0o600))
}

// advice returns the arguments of the command in a run's output that starts with a pattern.
func (s *sagaShop) advice(run, pattern string) []string {
	s.Mesh.T.Helper()
	out := s.CLI("runs", "inspect", run).String()
	found := regexp.MustCompile(`'coflux (` + pattern + `[^']*)'`).FindStringSubmatch(out)
	if found == nil {
		s.Mesh.T.Fatalf("no command %q in: %s", pattern, out)
	}
	return strings.Fields(strings.Replace(found[1], "VALUE", `"paid"`, 1))
}
