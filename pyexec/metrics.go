package pyexec

import (
	"encoding/json"
	"errors"
)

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

var errInvalidMetricKey = errors.New("a metric key must be 1 to 200 bytes long")

// maxMetricKey is the maximum length of a key, in bytes.
const maxMetricKey = 200

func onDefineMetric(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Key        string           `json:"key"`
		Definition MetricDefinition `json:"definition"`
	}
	if err := parse(params, &p); err != nil {
		return err
	}
	if p.Key == "" || len(p.Key) > maxMetricKey {
		return errInvalidMetricKey
	}
	x.call(func(h Caller) { h.DefineMetric(p.Key, p.Definition) })
	return nil
}

func onMetric(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Key   string   `json:"key"`
		Value *float64 `json:"value"`
		At    *float64 `json:"at"`
	}
	if err := parse(params, &p); err != nil {
		return err
	}
	if p.Key == "" || len(p.Key) > maxMetricKey {
		return errInvalidMetricKey
	}
	if p.Value == nil {
		return errors.New("a data point of metric " + p.Key + " has no value")
	}
	x.call(func(h Caller) { h.Metric(p.Key, *p.Value, p.At) })
	return nil
}
