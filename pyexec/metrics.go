package pyexec

import (
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

var errInvalidMetricKey = errors.New("a metric key must be 1 to 200 bytes long")

// maxMetricKey is the maximum length of a key, in bytes.
const maxMetricKey = 200

func onDefineMetric(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Key        string                    `json:"key"`
		Definition protocol.MetricDefinition `json:"definition"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	if p.Key == "" || len(p.Key) > maxMetricKey {
		return errInvalidMetricKey
	}
	x.call(func(h protocol.Caller) { h.DefineMetric(p.Key, p.Definition) })
	return nil
}

func onMetric(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Key   string   `json:"key"`
		Value *float64 `json:"value"`
		At    *float64 `json:"at"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	if p.Key == "" || len(p.Key) > maxMetricKey {
		return errInvalidMetricKey
	}
	if p.Value == nil {
		return errors.New("a data point of metric " + p.Key + " has no value")
	}
	x.call(func(h protocol.Caller) { h.Metric(p.Key, *p.Value, p.At) })
	return nil
}
