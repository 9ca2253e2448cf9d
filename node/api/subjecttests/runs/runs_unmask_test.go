package runs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestUnmaskResult(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, w := m.Server(nil)
	log := apitest.OpenAudit(t)
	s := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true, Audit: log, UnsealValue: func(sealed []byte) (string, error) { return string(sealed), nil }})
	derived := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "derived", Base: w}).WorkspaceID
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	run := m.Submit(w, "m", "flow")
	sealed := &state.Value{Data: []byte(`{"text":"correct-horse","secrets":["correct-horse","unrelated"]}`)}
	m.Finish("s1", run.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(`"***"`), Sealed: sealed}})

	for i, c := range []struct {
		role, scope, workspace, id string
		status                     int
	}{
		{core.RoleWorker, "default", w, run.RunID, 200},
		{core.RoleAdmin, "*", w, run.ExecutionID, 200},
		{core.RoleRead, "*", w, run.RunID, 403},
		{core.RoleSubmit, "*", w, run.RunID, 403},
		{core.RoleOperate, "*", w, run.RunID, 403},
		{core.RoleWorker, "derived", derived, run.RunID, 403},
		{core.RoleWorker, "derived", w, run.RunID, 403},
		{core.RoleWorker, "*", w, run.RunID + ":9:1", 404},
		{core.RoleWorker, "*", w, run.RunID + ":x", 404},
	} {
		token, _ := m.Token(c.role, 0, c.scope)
		reply := apitest.DoRequest(s, "POST", "/api/unmask_result", fmt.Sprintf(`{"workspaceId":%q,"executionId":%q}`, c.workspace, c.id), "Authorization", "Bearer "+token)
		body := reply.Body.String()
		if reply.Code != c.status || strings.Contains(body, "correct-horse") != (c.status == 200) || strings.Contains(body, "unrelated") {
			t.Errorf("%+v: %d %s", c, reply.Code, body)
		}
		if entries, err := log.Read(audit.Query{Limit: 100}); c.status == 200 && (len(entries) != i+1 || entries[i].About["executionId"] != c.id) {
			t.Errorf("%+v is not audited: %+v, %v", c, entries, err)
		}
	}
}
