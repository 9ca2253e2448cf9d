package workflows

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// submissionsBody returns a request with a submission for each string of additional fields.
func submissionsBody(workspace string, extras ...string) string {
	var items []string
	for _, extra := range extras {
		items = append(items, `{"module":"m","target":"t","arguments":[]`+extra+`}`)
	}
	return `{"workspaceId":"` + workspace + `","submissions":[` + strings.Join(items, ",") + `]}`
}

func submissionResults(t *testing.T, w *httptest.ResponseRecorder) []apitype.SubmissionResult {
	t.Helper()
	var doc apitype.SubmitWorkflowsResponse
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	return doc.Results
}

func TestSubmitWorkflows(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	m.Now = func() int64 { return time.Now().Add(time.Hour).UnixMilli() } // the node's request IDs expire
	open, w := m.Server(nil)
	other := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "other", Ensure: true}).WorkspaceID
	foreign := m.Must(&workspaces.CreateWorkspace{Project: "foreign", Name: "default", Ensure: true}).WorkspaceID
	token, _ := m.Token(core.RoleSubmit, 0, "default")
	s := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true, Audit: apitest.OpenAudit(t)})
	trace := func(digit string) string {
		return "00-" + strings.Repeat(digit, 32) + "-" + strings.Repeat(digit, 16) + "-01"
	}
	body := submissionsBody(w, "", `,"traceparent":"`+trace("2")+`"`, `,"priority":10`, `,"namedArguments":{}`, `,"workspaceId":"`+other+`"`,
		`,"workspaceId":"`+foreign+`"`, `,"arguments":[["value","{\"data\":1,\"exact\":\"gASILg==\"}"]]`, "")
	results := submissionResults(t, apitest.DoRequest(s, "POST", "/api/submit_workflows", body, "Authorization", "Bearer "+token, "Traceparent", trace("1")))
	for i, want := range []int{200, 200, 400, 404, 403, 404, 403, 200} {
		if results[i].Status != want {
			t.Fatalf("submission %d: got %+v, want status %d", i, results[i], want)
		}
	}
	for i, want := range []string{trace("1"), trace("2")} {
		if got := m.Store.View().Step(state.StepID{Run: results[i].RunID, Number: 1}).Trace; string(got) != want {
			t.Errorf("submission %d has the trace context %q", i, got)
		}
	}
	if lines := apitest.AuditLines(t, s.Audit); len(lines) != 8 || strings.Count(fmt.Sprint(lines), "submit_workflows allowed m") != 3 {
		t.Errorf("the audit log has %q", lines)
	}
	apitest.CheckWriteOutcome(t, open, "/api/submit_workflows", submissionsBody(w, make([]string, workflows.MaxSubmissions+1)...), 400, "")
	m.Busy = true
	apitest.CheckWriteOutcome(t, open, "/api/submit_workflows", submissionsBody(w, "", ""), 503, "not_applied")
}

// failingState loses the replies to all requests but the first.
type failingState struct {
	base.State
	requests int
}

func (s *failingState) Decide(ctx context.Context, r core.Request) (core.Reply, error) {
	if s.requests++; s.requests > 1 {
		return apitest.LossyState{State: s.State, Err: apitype.NoQuorum()}.Decide(ctx, r)
	}
	return s.State.Decide(ctx, r)
}

func TestSubmitWorkflowsFailsHalfway(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, workspace := m.Server(nil)
	s.State = &failingState{State: m}
	body := submissionsBody(workspace, make([]string, 3*workflows.MaxGroupRuns)...)
	r, w := httptest.NewRequest("POST", "http://localhost/api/submit_workflows", strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	s.Handler().ServeHTTP(w, r)
	var outcomes []string
	for _, result := range submissionResults(t, w) {
		outcomes = append(outcomes, base.ValueOr(result.Error, apitype.Error{Outcome: "run"}).Outcome)
	}
	if runs := int(m.Store.View().RowCount(state.TableRuns)); runs > slices.Index(outcomes, "not_applied") {
		t.Errorf("there are %d runs for %q", runs, outcomes)
	}
	if got := slices.Compact(outcomes); !slices.Equal(got, []string{"run", "unknown", "not_applied"}) {
		t.Errorf("the outcomes are %q", got)
	}
}

func TestRunKeyIsScopedToWorkflow(t *testing.T) {
	t.Parallel()
	s, workspace := apitest.NewMemoryNode(t).Server(nil)
	const key = `,"idempotencyKey":"k"`
	batch := submissionsBody(workspace, key, key, key+`,"target":"other"`)
	results := submissionResults(t, apitest.DoRequest(s, "POST", "/api/submit_workflows", batch))
	if results[1] != results[0] || results[2].RunID == results[0].RunID || results[2].Warning != "" {
		t.Errorf("got %+v", results)
	}
	body := `{"workspaceId":"` + workspace + `","module":"m","target":"other","arguments":[]` + key + `}`
	got := apitest.DoRequest(s, "POST", "/api/submit_workflow", body).Body.String()
	if !strings.Contains(got, results[2].RunID) {
		t.Errorf("got %s", got)
	}
}
