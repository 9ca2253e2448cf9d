package protocol

// MetricDefinition specifies how a metric is plotted. Throttle is the maximum number of points per
// second, or nil for no limit.
type MetricDefinition struct {
	Group      *string  `json:"group"`
	GroupUnits *string  `json:"group_units"`
	GroupLower *float64 `json:"group_lower"`
	GroupUpper *float64 `json:"group_upper"`
	Scale      *string  `json:"scale"`
	Units      *string  `json:"units"`
	Progress   bool     `json:"progress"`
	Lower      *float64 `json:"lower"`
	Upper      *float64 `json:"upper"`
	Throttle   *float64 `json:"throttle"`
}
