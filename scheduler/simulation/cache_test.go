package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// randomCache returns random cache options, which determine the calls that may share a result.
func randomCache(rng *rand.Rand) *state.Cache {
	c := &state.Cache{All: rng.IntN(4) == 0, Namespace: []string{"", "shared"}[rng.IntN(2)], Version: []string{"", "2"}[rng.IntN(2)]}
	if age := int64(rng.IntN(4) * 50); age < 150 {
		c.MaxAge = &age
	}
	return c
}

// withCacheKey records the cache key of a call, or "" if it has none. A call may reuse the results
// of calls with the same key.
func (e *oracleExec) withCacheKey(module, target string, c *state.Cache, arguments []state.Value) *oracleExec {
	if c == nil {
		return e
	}
	parts := []string{c.Namespace, c.Version}
	if c.Namespace == "" {
		parts[0] = module + ":" + target
	}
	for _, a := range arguments {
		if c.All {
			parts = append(parts, fmt.Sprintf("%x", a.Data))
		}
	}
	e.cacheKey, e.maxAge = strings.Join(parts, "\x00"), c.MaxAge
	return e
}

// isCacheHit reports whether c is definitely a cache hit for e at time now, and whether it is
// possibly one. A possible hit is valid only if c is not waiting for e.
func (o *oracle) isCacheHit(c, e *oracleExec, now int64) (definitely, possibly bool) {
	switch {
	case e.cacheKey == "" || c.cacheKey != e.cacheKey || step(c.id) == step(e.id) || !o.inherits(e.workspace, c.workspace):
		return false, false
	case strings.HasPrefix(c.result, "value"):
		fresh := e.maxAge == nil || *e.maxAge > 0 && now-c.endedAt <= *e.maxAge
		return fresh, fresh
	case c.result == "" && !c.markedCancelled:
		return c.session == "" && !c.waiting && attempt(c.id) == 1, true // a later attempt may have been matched with calls that the step made earlier
	}
	return false, false
}

// checkCacheLookup checks that a call was linked correctly when it became due.
func (o *oracle) checkCacheLookup(e *oracleExec, now int64) error {
	if e.cacheKey == "" || e.result != "" || attempt(e.id) > 1 {
		return nil
	}
	id, _ := state.ParseExecutionID(e.id)
	row := o.view.Execution(id)
	newest := int64(0)
	for _, c := range o.execs {
		if definitely, _ := o.isCacheHit(c, e, now); definitely {
			newest = max(newest, c.createdAt)
		}
	}
	// A waiting call is looked up again when it resumes, which may be after later requests in this entry.
	if row.Result == nil || row.Result.Type != state.ResultCached || e.waiting && o.execs[row.Result.Link] == nil {
		if newest > 0 {
			return fmt.Errorf("%s ran although a cache hit was available", e.id)
		}
		return nil
	}
	link := o.execs[row.Result.Link]
	if link == nil {
		return fmt.Errorf("%s is linked to a nonexistent execution", e.id)
	}
	if _, possibly := o.isCacheHit(link, e, now); !possibly || link.createdAt < newest {
		return fmt.Errorf("%s is linked to %s, which is not a valid cache hit (%q, newest %d)", e.id, link.id, link.result, newest)
	}
	e.link, e.result = link, "cached "+link.id
	return nil
}

// checkDue checks an execution that became due in this turn, after the requests.
func (o *oracle) checkDue(t *turn, _ *state.View, want *oracleExec, e *state.Execution) error {
	if e.Attempt > 1 && e.Result != nil && e.Result.Type == state.ResultCached {
		return errors.New("a later attempt used the cache")
	}
	if want.notBefore == 0 || want.becameDue || !e.Due {
		return nil
	}
	want.becameDue = true
	return o.activate(want, t.now)
}
