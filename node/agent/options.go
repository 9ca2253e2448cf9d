package agent

import (
	"encoding/json"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// Options are the options of a call, in the form in which Python sends them (encode in
// pyexec/sdk/coflux/_definitions/_arguments.py).
type Options struct {
	// These are shared with the scheduler, so adding an option there requires no change here.
	state.Options
	calls.CallOptions
	replay.CallHints
	Cache   *protocol.Cache   `json:"cache"`
	Defer   *protocol.Defer   `json:"defer"`
	Retries *protocol.Retries `json:"retries"`
	Memo    json.RawMessage   `json:"memo"` // absent | true | false | [indexes]
	Delay   protocol.Millis   `json:"delay"`
	Timeout protocol.Millis   `json:"timeout"`
	Lease   protocol.Millis   `json:"lease"`
	Restart *bool             `json:"restart"` // false = do not restart after a loss
	Streams json.RawMessage   `json:"streams"` // how the streams of the target are written: {"buffer": n or null, "timeout_ms"?: ms}
}

// readOptions decodes the options of a call into r. This is the only place where they are decoded.
func readOptions(r *calls.SubmitStep, raw json.RawMessage) (replay.CallHints, error) {
	var o Options
	if len(raw) > 0 {
		if err := json.Unmarshal(raw, &o); err != nil {
			return replay.CallHints{}, &protocol.RequestError{Code: "parse_error", Message: err.Error()}
		}
	}
	return o.CallHints, o.fill(r)
}

// fill copies the options into a request.
func (o *Options) fill(r *calls.SubmitStep) (err error) {
	r.CallOptions, r.Once = o.CallOptions, o.Restart != nil && !*o.Restart
	r.Options = o.Options
	r.Delay, r.Timeout, r.Lease = int64(o.Delay), int64(o.Timeout), int64(o.Lease)
	if string(o.Streams) != "null" {
		r.Streams = string(o.Streams)
	}
	if o.Retries != nil {
		r.Retries = &state.Retries{Limit: o.Retries.Limit, BackoffMin: int64(o.Retries.BackoffMinMS), BackoffMax: int64(o.Retries.BackoffMaxMS),
			Exponential: o.Retries.Exponential}
	}
	if r.Memo, err = parseMemo(o.Memo); err != nil {
		return err
	}
	if o.Defer != nil {
		if r.Defer, err = parseParams("defer", o.Defer.Params); err != nil {
			return err
		}
	}
	if c := o.Cache; c != nil {
		p, err := parseParams("cache", c.Params)
		if err != nil {
			return err
		}
		r.Cache = &state.Cache{All: p.All, Params: p.Indexes, MaxAge: (*int64)(c.MaxAgeMS), Namespace: c.Namespace, Version: c.Version}
	}
	return nil
}

// parseMemo parses a call's memo option: absent, true, false or a list of indexes.
func parseMemo(raw json.RawMessage) (*calls.Memo, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	memo := &calls.Memo{}
	if json.Unmarshal(raw, &memo.All) == nil {
		memo.Off = !memo.All
		return memo, nil
	}
	if json.Unmarshal(raw, &memo.Indexes) != nil {
		return nil, fmt.Errorf("memo must be true, false or a list of argument indexes, not %s", raw)
	}
	return memo, nil
}

// parseParams parses the arguments that a call option applies to: true or a list of indexes.
func parseParams(option string, raw json.RawMessage) (*query.Params, error) {
	p := &query.Params{}
	if err := json.Unmarshal(raw, &p.All); err == nil && p.All {
		return p, nil
	}
	if json.Unmarshal(raw, &p.Indexes) != nil || p.Indexes == nil {
		return nil, fmt.Errorf("the params of %s must be true or a list of argument indexes, not %s", option, raw)
	}
	return p, nil
}
