package core

import (
	"maps"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Options returns the options for a run of a workflow: the registered options, overridden by the
// options that the request sets. A request sets an option with a non-zero value or by naming it in
// explicit, which can also turn off a registered option.
func (d *Decision) Options(workspace, module, target string, request state.Options, explicit []string) state.Options {
	registered := d.Workflow(workspace, module, target)
	if registered == nil {
		return request
	}
	merged := registered.Options
	from, to := reflect.ValueOf(request), reflect.ValueOf(&merged).Elem()
	for _, f := range query.OptionFields {
		if value := from.FieldByIndex(f.Index); !value.IsZero() || slices.Contains(explicit, f.Name) {
			to.FieldByIndex(f.Index).Set(value)
		}
	}
	return merged
}

// SetOptions validates the options of a call and stores them in its step, whose arguments must
// already be set.
func SetOptions(s *state.Step, o state.Options) (err error) {
	s.WaitFor, s.Recurrent, s.Cache = o.WaitFor, o.Recurrent, o.Cache
	if s.Delay, s.Timeout = max(o.Delay, 0), max(o.Timeout, 0); s.Delay > MaxBackoff || s.Timeout > MaxBackoff {
		return Refuse(CodeBadRequest, "the delay is %d ms and the timeout %d ms: each must be at most 100 years", s.Delay, s.Timeout)
	}
	if s.Lease = o.Lease; s.Lease < 0 || s.Lease > query.MaxLease {
		return Refuse(CodeBadRequest, "the lease is %d ms: use at most one year, or 0 for the mesh default", s.Lease)
	}
	s.StepOptions = state.StepOptions(o.CommonOptions)
	if s.Expires < 0 || s.Expires > MaxBackoff {
		return Refuse(CodeBadRequest, "expires is %d ms: use at most 100 years, or 0 for never", s.Expires)
	}
	if err := CheckParams("wait_for", query.Params{Indexes: s.WaitFor}); err != nil {
		return err
	}
	if s.Retries, err = normalizeRetries(o.Retries); err != nil {
		return err
	}
	if s.DeferKey, err = deferKey(s, o.Defer); err != nil {
		return err
	}
	s.CacheKey, err = cacheKey(s)
	return err
}

// inheritOptions copies the options of a workflow call to the root of the run that it starts.
// WaitFor and DeferKey apply only to the call, and Expires not to a continuation.
func inheritOptions(root, call *state.Step) {
	root.Cache, root.CacheKey = call.Cache, call.CacheKey
	root.Delay = call.Delay
	root.Durable = call.Durable
	root.Lease = call.Lease
	root.Recurrent = call.Recurrent
	root.Retries = call.Retries
	root.StepOptions = call.StepOptions
	root.Expires = 0
	root.Streams = call.Streams
	root.Timeout = call.Timeout
}

// effectiveTags returns the tags that a step's executions require. The step's tags override the
// run's by name, and a name without values requires nothing.
func effectiveTags(run *state.Run, s *state.Step) state.Tags {
	if len(run.Requires)+len(s.Requires) == 0 {
		return nil
	}
	tags := state.Tags{}
	maps.Copy(tags, run.Requires)
	maps.Copy(tags, s.Requires)
	maps.DeleteFunc(tags, func(_ string, values []string) bool { return len(values) == 0 })
	return tags
}
