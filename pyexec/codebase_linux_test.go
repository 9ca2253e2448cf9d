//go:build !portable

package pyexec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Deployed code is not served until it has been preloaded for its first executions, even if all
// fork servers belong to the previous version.
func TestDeployedCodeIsImportedBeforeItServes(t *testing.T) {
	skipUnlessSlow(t)
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Executor, c.Modules = "fork", nil })
	for _, name := range []string{"one", "two"} {
		files, modules := map[string]string{}, []string{}
		for i := range maxForkServers {
			module := fmt.Sprintf("m%d", i)
			modules = append(modules, module)
			files[module+".py"] = "with open(__file__ + '.imports', 'a') as file:\n    file.write('x')\n" + trivialTask
		}
		dir := source(t, files)
		if _, err := e.pool.Catalog.Load(context.Background(), Code{Name: name, Dir: dir, Path: []string{dir}, Modules: modules}); err != nil {
			t.Fatal(err)
		}
		for _, module := range modules {
			imports := func() int { b, _ := os.ReadFile(filepath.Join(dir, module+".py.imports")); return len(b) }
			before := imports()
			if h := e.start(protocol.Job{Code: name, Module: module, Target: "t"}).wait(t); string(h.value) != "7" {
				t.Error(h.summary())
			}
			if n := imports(); n != before {
				t.Errorf("module %s of code %s was imported %d times by its first execution", module, name, n-before)
			}
		}
	}
}
