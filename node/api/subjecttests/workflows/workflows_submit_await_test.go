package workflows

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func TestSubmitAndAwait(t *testing.T) {
	t.Parallel()
	for _, finishes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			m, s, w := apitest.NewWatchFixture(t)
			body := fmt.Sprintf(`{"workspaceId":%q,"module":"m","target":"flow","arguments":[]}`, w)
			const url = "http://localhost:7777/api/submit_workflow"
			r := httptest.NewRequest(http.MethodPost, url, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set(apitype.AwaitHeader, "true")
			response := httptest.NewRecorder()
			done := make(chan struct{})
			go func() {
				defer close(done)
				s.Handler().ServeHTTP(response, r)
			}()
			synctest.Wait()
			var submitted apitype.SubmitWorkflowResponse
			lines := json.NewDecoder(response.Body)
			if err := lines.Decode(&submitted); err != nil || submitted.RunID == "" || !response.Flushed {
				t.Fatalf("the ID has not been sent before the wait: %+v, %v", submitted, err)
			}
			if finishes {
				m.Must(&runs.Cancel{Workspace: w, Execution: submitted.ExecutionID})
			}
			<-done
			var outcome apitype.SubmittedOutcome
			_ = lines.Decode(&outcome) // an unfinished run has no second line
			if (outcome.Status == "cancelled") != finishes || (outcome.Result != nil) != finishes {
				t.Errorf("the outcome of a run that finishes (%t) is %+v", finishes, outcome)
			}
		})
	}
}
