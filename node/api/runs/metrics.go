package runs

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// addMetricDefinitions adds a run's metric definitions to its step documents.
func addMetricDefinitions(definitions []journal.Entry, steps map[string]*apitype.StepDoc) {
	executions := map[string]*apitype.ExecutionDoc{}
	for _, step := range steps {
		for _, e := range step.Executions {
			executions[e.ExecutionID] = e
		}
	}
	for _, d := range definitions {
		e := executions[d.ExecutionID]
		if e == nil || d.Metric == nil || !json.Valid(d.Metric.Definition) {
			continue
		}
		if _, exists := e.Metrics[d.Metric.Key]; !exists { // the first one wins
			e.Metrics[d.Metric.Key] = d.Metric.Definition
		}
	}
}
