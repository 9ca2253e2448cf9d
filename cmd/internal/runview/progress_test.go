package runview

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// A running execution shows its progress metrics. A finished one shows none.
func TestTreeShowsProgress(t *testing.T) {
	t.Parallel()
	metrics := `"metrics":{"progress":{"progress":true,"upper":8},"epochs":{"progress":true,"lower":10,"upper":20},"loss":{"upper":1},"endless":{"progress":true}}`
	var doc *client.Run
	if err := json.Unmarshal([]byte(`{"steps":{"R1:1":{"stepNumber":1,"module":"example1.repo","target":"train",
		"executions":{"1":{"executionId":"R1:1:1","assignedAt":10,"node":"n1",`+metrics+`}}}}}`), &doc); err != nil {
		t.Fatal(err)
	}
	progress := &Progress{latest: map[string]map[string]client.MetricPoint{}, definitions: map[string]map[string]client.MetricDefinition{}}
	point := func(key string, value, at float64) client.MetricPoint {
		return client.MetricPoint{ExecutionID: "R1:1:1", Key: key, Value: value, At: at}
	}
	progress.add([]client.MetricPoint{point("progress", 4, 2), point("progress", 3, 1), point("epochs", 25, 1), point("loss", 0.5, 1), point("endless", 5, 1)})
	if !progress.needsDefinitions() || progress.needsDefinitions() {
		t.Error("definitions were not requested exactly once")
	}
	progress.updateDefinitions(doc)
	draw := func() (out []string) {
		for _, l := range Tree("R1", doc, time.UnixMilli(2010), progress) {
			out = append(out, l.Render(0, false))
		}
		return out
	}
	full, half := strings.Repeat("█", 20), strings.Repeat("█", 10)+strings.Repeat("░", 10)
	want := []string{fmt.Sprintf("◐ 1:1 example1.repo/train [R1]  n1  2.0s  Running...  epochs %s 25/20  %s 4/8", full, half)}
	if diff := cmp.Diff(want, draw()); diff != "" {
		t.Error(diff)
	}
	progress.add([]client.MetricPoint{point("progress", 5, 3)})
	if progress.needsDefinitions() {
		t.Error("definitions were requested for a metric that is already defined")
	}
	doc.Steps["R1:1"].Executions["1"].Result = &client.Result{Type: client.ResultValue}
	if got := draw(); strings.Contains(got[0], "█") {
		t.Errorf("finished execution shows a progress bar: %s", got[0])
	}
}
