package operations

import (
	"fmt"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/oklog/ulid/v2"
)

func TestDiagnosticsGiveTheTotalOfLongLists(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	_, workspace := m.Server(nil)
	for i := range 45 {
		m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: workspace, Module: "m", Target: fmt.Sprint("unserved", i)})
	}
	var doc apitype.Diagnostics
	v := m.Store.View()
	machines.AddStuckRuns(&doc, v, map[string]apitype.Workspace{workspace: {Name: "prod"}}, v.Time()+runs.Hour)
	want := []apitype.TruncatedList{{List: "stuck", Workspace: "prod", Shown: 20, Total: 45}}
	if len(doc.Stuck) != 20 || !slices.Equal(doc.Truncated, want) {
		t.Errorf("got %d runs and %+v, want %+v", len(doc.Stuck), doc.Truncated, want)
	}
}
