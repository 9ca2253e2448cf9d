package workflows

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// The access matrix takes the roles from the route table, so they are pinned here.
func TestSendingCodeRequiresWorkerRole(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"check_runtime", "open_connection", "submit_calls", "await_calls", "cancel_calls", "close_connection", "submit_code"} {
		rt := apitest.RouteNamed("POST /api/" + name)
		for role, allowed := range map[string]bool{core.RoleRead: false, core.RoleSubmit: false, core.RoleOperate: false, core.RoleWorker: true, core.RoleAdmin: true} {
			m, s, fixtures := apitest.NewPopulatedNode(t, "shop")
			token, _ := m.Token(role, 0, "default")
			q := (&apitest.RequestBuilder{Route: *rt, Value: fixtures.Value}).Build()
			resp := apitest.DoRequest(s, q.Method, q.Path, q.Body, "Authorization", "Bearer "+token)
			if allowed && resp.Code >= 300 || !allowed && (resp.Code != 403 || !strings.Contains(resp.Body.String(), "requires the worker role")) {
				t.Errorf("%s with the role %s: %d %s", name, role, resp.Code, resp.Body)
			}
		}
	}
}

// The request specifies the client's own workspace, but refers to a connection and calls in another
// workspace.
func TestConnectionsOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	for _, project := range []string{"default", "acme"} {
		t.Run(project, func(t *testing.T) {
			t.Parallel()
			m, s, foreign := apitest.NewPopulatedNode(t, "shop")
			own := m.Must(&workspaces.CreateWorkspace{Project: project, Name: "staging"}).WorkspaceID
			token, _ := m.Token(core.RoleWorker, 0, "staging")
			run, calls := foreign["connection"].(string), foreign["executionIds"]
			for path, body := range map[string]apitest.Object{
				"/api/submit_calls":     {"runId": run, "python": "3.12", "calls": []any{apitest.SentCall(state.TypeTask)}},
				"/api/await_calls":      {"executionIds": calls},
				"/api/cancel_calls":     {"executionIds": calls},
				"/api/close_connection": {"runId": run, "cancel": true},
			} {
				body["workspaceId"] = own
				indexBefore := m.Store.Index()
				resp := apitest.DoRequest(s, "POST", path, apitest.JSONText(body), "Authorization", "Bearer "+token, "X-Project", project)
				if resp.Code >= 500 || m.Store.Index() != indexBefore || strings.Contains(resp.Body.String(), "shop") {
					t.Errorf("%s changed the state or leaked data: %d %s", path, resp.Code, resp.Body)
				}
			}
		})
	}
}

func TestSentValuesCannotReferToOtherWorkspaces(t *testing.T) {
	t.Parallel()
	m, s, foreign := apitest.NewPopulatedNode(t, "shop")
	own := m.Populate("staging", "mine")
	token, _ := m.Token(core.RoleWorker, 0, "staging")
	handle := func(values apitest.FieldValues) string {
		return apitest.JSONText(apitest.Object{"data": 0, "references": []any{apitest.Object{"type": "execution", "executionId": values["executionId"]}}})
	}
	for path, kind := range map[string]state.TargetType{"/api/submit_calls": state.TypeTask, "/api/submit_code": state.TypeWorkflow} {
		for _, tt := range []struct {
			name   string
			change func(call apitest.Object)
			status int
		}{
			{"a foreign argument", func(call apitest.Object) { call["arguments"] = []any{handle(foreign)} }, 403},
			{"a foreign handle in the program", func(call apitest.Object) { call["code"].(apitest.Object)["program"] = handle(foreign) }, 400},
			{"its own argument", func(call apitest.Object) { call["arguments"] = []any{handle(own)} }, 200},
		} {
			call := apitest.SentCall(kind)
			tt.change(call)
			body := apitest.Object{"workspaceId": own["workspaceId"], "python": "3.12", "call": call}
			if kind == state.TypeTask {
				body = apitest.Object{"workspaceId": own["workspaceId"], "python": "3.12", "runId": own["connection"], "calls": []any{call}}
			}
			if resp := apitest.DoRequest(s, "POST", path, apitest.JSONText(body), "Authorization", "Bearer "+token); resp.Code != tt.status {
				t.Errorf("%s with %s: %d %s, want %d", path, tt.name, resp.Code, resp.Body, tt.status)
			}
		}
	}
}

func TestCheckRuntime(t *testing.T) {
	t.Parallel()
	_, s, fixtures := apitest.NewPopulatedNode(t, "shop")
	body := func(python, deployment string) string {
		return apitest.JSONText(apitype.CheckRuntimeRequest{WorkspaceID: fixtures["workspaceId"].(string), Runtime: apitype.Runtime{Python: python, Deployment: deployment}})
	}
	hosts := apitest.DecodeReply[apitype.RuntimeHosts](t, apitest.DoRequest(s, "POST", "/api/check_runtime", body("3.12", "shop_name")))
	if !slices.Equal(hosts.Nodes, []string{"alpha"}) || hosts.Slots != 4 || !strings.Contains(hosts.Skipped["beta"], "no numpy") {
		t.Errorf("hosts = %+v", hosts)
	}
	resp := apitest.DoRequest(s, "POST", "/api/check_runtime", body("3.10", ""))
	if apitest.CheckRefusal(t, resp, 422, apitype.CodeImportFailed, nil); !strings.Contains(resp.Body.String(), "node alpha has Python 3.12") {
		t.Errorf("the refusal does not name the node: %s", resp.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/check_runtime", body("3.12", "other")), 404, core.CodeNotFound, nil)
}

func TestAwaitCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, fixtures := apitest.NewPopulatedNode(t, "shop")
		w, queued := fixtures["workspaceId"].(string), fixtures["executionIds"].([]any)[1].(string)
		body := apitest.JSONText(apitype.AwaitCallsRequest{WorkspaceID: w, ExecutionIDs: []string{queued}, TimeoutMs: 5000})
		await := func() apitype.AwaitedCalls {
			return apitest.DecodeReply[apitype.AwaitedCalls](t, apitest.DoRequest(s, "POST", "/api/await_calls", body))
		}
		if doc := await(); len(doc.Calls) > 0 || len(doc.Reasons) != 1 || !strings.Contains(doc.Reasons[0], "runs Python 3.12") {
			t.Errorf("after the timeout: %+v", doc)
		}
		done := make(chan apitype.AwaitedCalls)
		go func() { done <- await() }()
		synctest.Wait()
		m.Must(&connections.CancelCalls{Workspace: w, Executions: []string{queued}})
		if doc := <-done; doc.Calls[queued].Status != "cancelled" {
			t.Errorf("after the cancellation: %+v", doc)
		}
	})
}

func TestAwaitCallsListsNestedRuns(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	_, w := m.Server(nil)
	m.Must(&sessions.OpenSession{Session: "S", Project: "default", Workspace: "default", Node: "n", NodeName: "n", Boot: "1", Slots: 9,
		Schema: state.Supported.MaxSchema(), Targets: []state.DeclaredTarget{state.SentCodeOffer("3.12")}})
	m.Soft.Sessions["S"] = query.SoftSession{}
	run := m.Must(&connections.OpenConnection{RequestID: apitest.RequestIDAt(m.Now()), Workspace: w, Name: "notebook", Python: "3.12"}).RunID
	workflow := apitest.SentTask(3, "flow")
	workflow.Type = state.TypeWorkflow
	ids := m.Must(&connections.SubmitCalls{Workspace: w, Run: run, Calls: []calls.SubmitStep{apitest.SentTask(1, "leaf"), apitest.SentTask(2, "caller"), workflow}}).Executions.IDs
	rootOf := func(call string) string { return query.Visible(m.Store.View(), w, call).Result.Link }
	callWorkflow := func(parent string) (root string) {
		call := workflow
		call.Session, call.Parent = "S", parent
		return rootOf(m.Must(&call).ExecutionID)
	}
	outer := callWorkflow(ids[1])
	inner, workflowChild := callWorkflow(outer), callWorkflow(rootOf(ids[2]))
	if doc := workflows.NewAwaitedCallsDoc(m.Store.View(), w, ids); len(doc.NestedRuns) > 0 {
		t.Errorf("unfinished calls have the nested runs %v", doc.NestedRuns)
	}
	m.Must(&connections.CancelCalls{Workspace: w, Executions: ids})
	want := map[string][]string{ids[1]: runIDs(outer, inner), ids[2]: runIDs(workflowChild)}
	if got := workflows.NewAwaitedCallsDoc(m.Store.View(), w, ids).NestedRuns; !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("nested runs = %v, want %v", got, want)
	}

	ids = m.Must(&connections.SubmitCalls{Workspace: w, Run: run, Calls: []calls.SubmitStep{apitest.SentTask(4, "caller")}}).Executions.IDs
	for range workflows.MaxNestedRuns + 5 {
		workflow.Number++
		workflow.Arguments = []state.Value{{Data: []byte(base.Decimal(int(workflow.Number)))}}
		callWorkflow(ids[0])
	}
	m.Must(&connections.CancelCalls{Workspace: w, Executions: ids})
	if doc := workflows.NewAwaitedCallsDoc(m.Store.View(), w, ids); len(doc.NestedRuns[ids[0]]) != workflows.MaxNestedRuns || doc.NestedRunTotals[ids[0]] != workflows.MaxNestedRuns+5 {
		t.Errorf("%d nested runs are listed, with the totals %v", len(doc.NestedRuns[ids[0]]), doc.NestedRunTotals)
	}
}

func runIDs(executions ...string) (runs []string) {
	for _, id := range executions {
		runs = append(runs, state.ExtractRunID(id))
	}
	return runs
}

// A session declares a target without a name in order to run sent code.
func TestSentCodeOfferIsNotListed(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	_, w := m.Server(nil)
	m.Must(&sessions.OpenSession{Session: "S", Project: "default", Workspace: "default", Node: "n", NodeName: "n", Boot: "1", Slots: 1,
		Targets: []state.DeclaredTarget{state.SentCodeOffer("3.12")}})
	if targets := machines.NewSessionsDoc(m.Store.View(), w, nil)["S"].Targets; len(targets) > 0 {
		t.Errorf("targets = %v", targets)
	}
}
