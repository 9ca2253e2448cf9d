package leader

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// cacheDetails returns what the process of e needs to record and check the inputs of a cached call,
// or nil if no cache depends on e.
func (c Config) cacheDetails(view *state.View, e *state.Execution) *call.Cache {
	step := view.Step(e.ID().StepID())
	if !query.RecordsInputs(e) || step == nil || c.Vault == nil {
		return nil
	}
	root := e.Workspace // a workspace shares the results of its base, and so needs the same key
	for w := range view.Lineage(e.Workspace) {
		root = w.ID
	}
	details := &call.Cache{Key: c.Vault.Digest("cache inputs of " + root)}
	if step.Cache == nil {
		return details
	}
	details.Version = step.Cache.Version
	for i := range step.Arguments {
		if !step.Cache.All && !slices.Contains(step.Cache.Params, i) {
			details.Ignored = append(details.Ignored, i)
		}
	}
	for _, unchecked := range query.UncheckedEntries(view, e) {
		entry := call.CacheEntry{Execution: unchecked.Execution}
		for _, check := range unchecked.Checks {
			entry.Checks = append(entry.Checks, call.CacheCheck(check))
		}
		details.Entries = append(details.Entries, entry)
	}
	return details
}
