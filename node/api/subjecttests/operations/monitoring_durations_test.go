package operations

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// TestTypicalDurations checks that only the successful runs of a workflow count.
func TestTypicalDurations(t *testing.T) {
	t.Parallel()
	_, s, w, _ := apitest.NodeWithRuns(t)
	var doc apitype.Durations
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/usual?workflow=sales/forecast&workspaceId="+w, "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	if task := doc.Tasks["sales/forecast"]; doc.Runs != 1 || task.Steps != 1 || task.MedianMs < 0 {
		t.Errorf("%+v", doc)
	}
	if resp := apitest.DoRequest(s, "GET", "/api/usual?workspaceId="+w, ""); resp.Code != 400 {
		t.Errorf("without a workflow: %d %s", resp.Code, resp.Body)
	}
}
