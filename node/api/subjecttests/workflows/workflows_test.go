package workflows

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestWorkflowStatisticsBehindBacklog(t *testing.T) {
	t.Parallel()
	m, s, w, _ := apitest.NodeWithRuns(t)
	m.Register(w, "sales", map[string]apitype.Definition{"forecast": {}})
	for range runs.MaxLatestRuns {
		m.Submit(w, "sales", "forecast")
	}
	var doc map[string]apitype.WorkflowSummary
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	if flow := doc["sales/forecast"]; flow.Finished != 2 || flow.Success == nil || *flow.Success != 0.5 || flow.MedianMs == nil {
		t.Errorf("%+v", flow)
	}
}
