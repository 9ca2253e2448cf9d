package apitype

// MetricDefinition describes how a metric is plotted.
type MetricDefinition struct {
	Group      *string  `json:"group"`
	GroupUnits *string  `json:"groupUnits"`
	GroupLower *float64 `json:"groupLower"`
	GroupUpper *float64 `json:"groupUpper"`
	Scale      *string  `json:"scale"`
	Units      *string  `json:"units"`
	Progress   bool     `json:"progress"`
	Lower      *float64 `json:"lower"`
	Upper      *float64 `json:"upper"`
}

// MetricPoint is a point that an execution recorded. At is its position on the x axis.
type MetricPoint struct {
	ExecutionID string  `json:"executionId"`
	WorkspaceID string  `json:"workspaceId"`
	Key         string  `json:"key"`
	Value       float64 `json:"value"`
	At          float64 `json:"at"` // position on the x axis: seconds since the start, unless the task sets it
}

// MetricPage is a page of points. Cursor, if set, requests the next page.
type MetricPage struct {
	Metrics []MetricPoint `json:"metrics"`
	Cursor  *string       `json:"cursor"` // pass as "after" to get the next page; null if there were no points
}

// MetricsQuery is the query of GET /metrics.
type MetricsQuery struct {
	Run string `json:"run,omitempty"` // without run and execution, the response is in the Prometheus text format
	EntryFilter
	Keys string `json:"keys,omitempty"` // only these metrics, separated by commas
}
