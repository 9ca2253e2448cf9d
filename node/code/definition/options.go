package definition

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// ParseOptions converts the options of a submission, and records validation errors in b.
func ParseOptions(b *fields.Object, req *apitype.SubmitWorkflowRequest) state.Options {
	o := newOptions(b, apitype.Definition{
		Retries: (*apitype.Retries)(req.Retries), Defer: (*apitype.Defer)(req.Defer), Cache: (*apitype.Cache)(req.Cache),
		Delay: req.Delay, Timeout: req.Timeout, Lease: req.Lease, Priority: req.Priority, WaitFor: req.WaitFor,
		Memo: req.Memo, Recurrent: req.Recurrent, Durable: req.Durable, CommonOptions: req.CommonOptions,
	})
	o.Requires = parseTags(b, req.Requires)
	return o
}

// newOptions converts the options of a definition, except for its tags, and records validation
// errors in b.
func newOptions(b *fields.Object, d apitype.Definition) state.Options {
	o := state.Options{
		Delay: b.CheckMillis("delay", d.Delay), Timeout: b.CheckMillis("timeout", d.Timeout), Lease: b.CheckMillis("lease", d.Lease),
		Retries: newRetryOptions(b, d.Retries), Defer: newDeferOptions(b, d.Defer), Cache: newCacheOptions(b, d.Cache),
		Memo: d.Memo, Recurrent: d.Recurrent, Durable: d.Durable, Priority: d.Priority, WaitFor: checkWaitFor(b, d.WaitFor),
		CommonOptions: state.CommonOptions(d.CommonOptions),
	}
	b.CheckMillis("expires", d.Expires)
	return o
}

// maxRetries is the largest allowed retry limit.
const maxRetries = 1_000_000_000

func newRetryOptions(b *fields.Object, r *apitype.Retries) *state.Retries {
	if r == nil {
		return nil
	}
	if r.Limit != nil && (*r.Limit < 0 || *r.Limit > maxRetries) {
		b.Invalid("retries.limit", fmt.Sprintf("0 to %d", maxRetries))
	}
	if r.Exponential && (r.BackoffMin <= 0 || r.BackoffMax <= r.BackoffMin) {
		b.Invalid("retries.exponential", "a backoffMin above 0 and a larger backoffMax")
	}
	retries := state.Retries(*r)
	retries.BackoffMin = b.CheckMillis("retries.backoffMin", r.BackoffMin)
	retries.BackoffMax = b.CheckMillis("retries.backoffMax", r.BackoffMax)
	return &retries
}

// newDeferOptions returns the arguments that must match for a later submission to replace this one,
// or nil.
func newDeferOptions(b *fields.Object, d *apitype.Defer) *state.Params {
	if d == nil || string(d.Params) == "false" {
		return nil
	}
	return parseParams(b, "defer.params", d.Params)
}

func newCacheOptions(b *fields.Object, c *apitype.Cache) *state.Cache {
	if c == nil || string(c.Params) == "false" {
		return nil
	}
	p := parseParams(b, "cache.params", c.Params)
	if c.MaxAge != nil {
		b.CheckMillis("cache.maxAge", *c.MaxAge)
	}
	out := &state.Cache{All: p.All, Params: p.Indexes, MaxAge: c.MaxAge}
	for field, value := range map[string]*string{"cache.namespace": c.Namespace, "cache.version": c.Version} {
		if value != nil && len(*value) > 200 {
			b.Invalid(field, "at most 200 bytes")
		}
	}
	if c.Namespace != nil {
		out.Namespace = *c.Namespace
	}
	if c.Version != nil {
		out.Version = *c.Version
	}
	return out
}

// parseParams parses true or a list of argument indexes.
func parseParams(b *fields.Object, field string, raw json.RawMessage) *state.Params {
	p := &state.Params{}
	if json.Unmarshal(raw, &p.All) == nil && p.All {
		return p
	}
	if json.Unmarshal(raw, &p.Indexes) != nil || p.Indexes == nil || len(p.Indexes) > maxParameters ||
		slices.ContainsFunc(p.Indexes, func(i int) bool { return i < 0 || i >= 100 }) {
		b.Invalid(field, fmt.Sprintf("true, or at most %d zero-based argument indexes", maxParameters))
	}
	return p
}

// checkWaitFor validates and returns the indexes of the arguments whose handles must be resolved
// before the run starts.
func checkWaitFor(b *fields.Object, indexes []int) []int {
	if len(indexes) > maxWaitFor || slices.ContainsFunc(indexes, func(i int) bool { return i < 0 || i >= 100 }) {
		b.Invalid("waitFor", fmt.Sprintf("at most %d zero-based argument indexes", maxWaitFor))
	}
	return indexes
}
