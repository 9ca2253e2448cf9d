package pyexec

import (
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func (h *testHost) RevokeTasks(_ protocol.RevokeRequest, reply func(error)) { reply(nil) }

func (h *testHost) InspectCelery(_ protocol.InspectCeleryRequest, reply func(any, error)) {
	reply(nil, nil)
}

func (h *testHost) PurgeCeleryQueue(_ protocol.PurgeRequest, reply func(any, error)) { reply(nil, nil) }

func (h *testHost) StartRun(_ protocol.StartRunRequest, reply func(string, error)) { reply("R", nil) }
func (h *testHost) Workspace() string                                              { return "default" }

// An execution gets the name of its workspace and the ID of the run that it starts.
func TestStartRunReturnsTheRun(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"jobs.py": `
import coflux
from coflux._client import _jobs

@coflux.task()
def enqueue():
    return _jobs.current_workspace() + " " + _jobs.start(_jobs.Job("shop", "ship", [7]), "key")
`})
	e := newEngine(t, func(c *Config) { c.Path, c.Modules = []string{dir}, []string{"jobs"} })
	e.expect(protocol.Job{Module: "jobs", Target: "enqueue"}, `"default R"`)
}
