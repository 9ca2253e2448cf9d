//go:build !portable

package pyexec

import (
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A user module shadows a standard library module of the same name, as it does under python.
func TestUserModuleShadowsStandardLibrary(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{
		"resource.py": "user_value = 1\n",
		"m.py":        "import resource\nfrom coflux import task\n\n@task(reuse_process=True)\ndef t(a: int):\n    return resource.user_value + a\n",
	})
	for _, mode := range []string{modePreloaded, "spawn"} {
		e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = mode, []string{dir}, []string{"m"} })
		if h := e.start(protocol.Job{Module: "m", Target: "t", FromClient: true, Arguments: values(t, 4)}).wait(t); string(h.value) != "5" {
			t.Errorf("%s: %s", mode, h.summary())
		}
	}
}

func TestImportIsNotRepeatedForItsTemporaryFile(t *testing.T) {
	t.Parallel()
	const code = "import os, time\nF = os.path.dirname(__file__) + '/scratch'\n" +
		"os.symlink('a.py', F)\nopen(F).close()\nos.remove(F)\nVALUE = time.monotonic()"
	dir := source(t, map[string]string{"a.py": valueModule(code)})
	e := newEngine(t, func(c *Config) {
		c.Executor = modePreloaded
		c.Path = []string{dir}
		c.Modules = []string{"a"}
	})
	first := e.start(protocol.Job{Module: "a", Target: "t"}).wait(t)
	e.expect(protocol.Job{Module: "a", Target: "t"}, string(first.value))
}
