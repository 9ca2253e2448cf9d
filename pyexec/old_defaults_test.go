package pyexec

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func TestOldDefaults(t *testing.T) {
	t.Parallel()
	const edition = "edition = 2027"
	const current = `{"annotations":2}`
	const previous = `{"annotations":1}`
	strict := &protocol.History{Strict: true, NoExemption: true}
	for name, c := range map[string]struct {
		settings, layout string
		job              protocol.Job
		scope            string
		keepsProcess     bool
	}{
		"new run":                      {},
		"opt-out":                      {settings: "release-waiting = false", keepsProcess: true},
		"old run":                      {job: protocol.Job{OldRun: true}, scope: "all", keepsProcess: true},
		"old run that released":        {settings: "release-waiting = true", job: protocol.Job{OldRun: true}, scope: "all"},
		"old run with the edition":     {settings: edition, job: protocol.Job{OldRun: true}, scope: "installed"},
		"edition removed, not strict":  {job: protocol.Job{OldRun: true, HadEdition: true}, scope: "installed"},
		"edition removed since":        {job: protocol.Job{OldRun: true, History: strict}, scope: "installed"},
		"version without a layout":     {job: protocol.Job{Code: "a"}, scope: "all", keepsProcess: true},
		"old version":                  {layout: previous, job: protocol.Job{Code: "a"}, scope: "all", keepsProcess: true},
		"old version with the edition": {settings: edition, layout: previous, job: protocol.Job{Code: "a"}, scope: "installed"},
		"old run on a new version":     {layout: current, job: protocol.Job{Code: "a", OldRun: true}},
	} {
		dir := t.TempDir()
		files := map[string]string{project.FileName: "[tool.coflux]\n" + c.settings, project.LayoutFile: c.layout}
		for file, text := range files {
			if text == "" {
				continue
			}
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		py := (&python{dir: dir}).forProject(hclog.NewNullLogger(), dir)
		if c.job.Code != "" {
			py.keepDeployedDefaults()
		}
		x := &execution{job: c.job}
		x.keepRunDefaults(py)
		env := append(x.env.list(), py.env...)
		for _, scope := range []string{"all", "installed"} {
			if slices.Contains(env, oldDefaultsVariable+"="+scope) != (scope == c.scope) {
				t.Errorf("%s: got the variables %q, want the scope %q", name, env, c.scope)
			}
		}
		allowsImportCalls := c.job.Code != "" && c.scope == "all"
		if slices.Contains(env, "COFLUX_IMPORT_CALLS=") == allowsImportCalls { // Python takes the first of two
			t.Errorf("%s: got the variables %q", name, env)
		}
		if x.keepsProcess != c.keepsProcess {
			t.Errorf("%s: keepsProcess is %v", name, x.keepsProcess)
		}
	}
}

// Each version has the defaults with which it was deployed, although all run in one pool.
func TestDefaultsOfDeployedCode(t *testing.T) {
	const shop = `
import coflux
@coflux.workflow(durable=True)
def order(): pass
@coflux.task
def defaults(): return [order.strict, coflux.Prompt("Refund?")._reuse_answer]
`
	e := newEngine(t, func(c *Config) { c.Warm = 0 })
	for annotations, want := range map[string]string{"1": "[false,true]", "2": "[true,false]"} {
		dir := source(t, map[string]string{"shop.py": shop, project.LayoutFile: `{"annotations":` + annotations + "}"})
		if _, err := e.load("v"+annotations, dir, "shop"); err != nil {
			t.Fatal(err)
		}
		e.expect(protocol.Job{Code: "v" + annotations, Module: "shop", Target: "defaults"}, want)
	}
}
