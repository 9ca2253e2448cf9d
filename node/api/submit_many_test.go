package api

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
	m := newMemoryNode(t)
	m.now = func() int64 { return time.Now().Add(time.Hour).UnixMilli() } // the node's request IDs expire
	open, w := m.server(nil)
	other := m.must(&workspaces.CreateWorkspace{Project: "default", Name: "other", Ensure: true}).WorkspaceID
	foreign := m.must(&workspaces.CreateWorkspace{Project: "foreign", Name: "default", Ensure: true}).WorkspaceID
	token, _ := m.token(core.RoleSubmit, 0, "default")
	s := m.serve(Config{Logger: open.Logger, NeedsToken: true, Audit: openAudit(t)})
	trace := func(digit string) string {
		return "00-" + strings.Repeat(digit, 32) + "-" + strings.Repeat(digit, 16) + "-01"
	}
	body := submissionsBody(w, "", `,"traceparent":"`+trace("2")+`"`, `,"priority":10`, `,"namedArguments":{}`, `,"workspaceId":"`+other+`"`,
		`,"workspaceId":"`+foreign+`"`, `,"arguments":[["value","{\"data\":1,\"exact\":\"gASILg==\"}"]]`, "")
	results := submissionResults(t, doRequest(s, "POST", "/api/submit_workflows", body, "Authorization", "Bearer "+token, "Traceparent", trace("1")))
	for i, want := range []int{200, 200, 400, 404, 403, 404, 403, 200} {
		if results[i].Status != want {
			t.Fatalf("submission %d: got %+v, want status %d", i, results[i], want)
		}
	}
	for i, want := range []string{trace("1"), trace("2")} {
		if got := m.store.View().Step(state.StepID{Run: results[i].RunID, Number: 1}).Trace; string(got) != want {
			t.Errorf("submission %d has the trace context %q", i, got)
		}
	}
	if lines := auditLines(t, s.Audit); len(lines) != 8 || strings.Count(fmt.Sprint(lines), "submit_workflows allowed m") != 3 {
		t.Errorf("the audit log has %q", lines)
	}
	checkWriteOutcome(t, open, "/api/submit_workflows", submissionsBody(w, make([]string, maxSubmissions+1)...), 400, "")
	m.busy = true
	checkWriteOutcome(t, open, "/api/submit_workflows", submissionsBody(w, "", ""), 503, "not_applied")
}

// failingState loses the replies to all requests but the first.
type failingState struct {
	State
	requests int
}

func (s *failingState) Decide(ctx context.Context, r core.Request) (core.Reply, error) {
	if s.requests++; s.requests > 1 {
		return lossyState{s.State, apitype.NoQuorum()}.Decide(ctx, r)
	}
	return s.State.Decide(ctx, r)
}

func TestSubmitWorkflowsFailsHalfway(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, workspace := m.server(nil)
	s.State = &failingState{State: m}
	body := submissionsBody(workspace, make([]string, 3*maxGroupRuns)...)
	r, w := httptest.NewRequest("POST", "http://localhost/api/submit_workflows", strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	s.Handler().ServeHTTP(w, r)
	var outcomes []string
	for _, result := range submissionResults(t, w) {
		outcomes = append(outcomes, valueOr(result.Error, apitype.Error{Outcome: "run"}).Outcome)
	}
	if runs := int(m.store.View().RowCount(state.TableRuns)); runs > slices.Index(outcomes, "not_applied") {
		t.Errorf("there are %d runs for %q", runs, outcomes)
	}
	if got := slices.Compact(outcomes); !slices.Equal(got, []string{"run", "unknown", "not_applied"}) {
		t.Errorf("the outcomes are %q", got)
	}
}

func TestRunKeyOfAnotherWorkflowWarns(t *testing.T) {
	t.Parallel()
	s, workspace := newMemoryNode(t).server(nil)
	const key, want = `,"idempotencyKey":"k"`, "m/other was not started, because its run key belongs to a run of m/t"
	results := submissionResults(t, doRequest(s, "POST", "/api/submit_workflows", submissionsBody(workspace, key, key, key+`,"target":"other"`)))
	if results[0].Warning != "" || results[1] != results[0] || results[2].RunID != results[0].RunID || !strings.Contains(results[2].Warning, want) {
		t.Errorf("got %+v", results)
	}
	body := `{"workspaceId":"` + workspace + `","module":"m","target":"other","arguments":[]` + key + `}`
	if got := doRequest(s, "POST", "/api/submit_workflow", body).Body.String(); !strings.Contains(got, want) || !strings.Contains(got, results[0].RunID) {
		t.Errorf("got %s", got)
	}
}
