package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The kinds of quotas.
const (
	QuotaEvents      = "events"
	QuotaStates      = "states"
	QuotaDeployments = "deployments"
)

// QuotaWarningPercent is the usage from which a quota is reported.
const QuotaWarningPercent = 80

// Quota is the usage of one of a workspace's limits.
type Quota struct {
	Workspace, Kind string
	Used, Limit     int
	// InBytes reports that Used and Limit are sizes. Events have both kinds of limits, and the
	// quota describes the one that is closer.
	InBytes bool
}

// Percent returns the usage, rounded down. It is at least 100 if the quota is exhausted.
func (q Quota) Percent() int { return int(100 * int64(q.Used) / int64(q.Limit)) }

// Quotas returns the quotas of a workspace whose usage is at least minPercent. It reads counters,
// not the events and states themselves.
func Quotas(v *state.View, workspace string, minPercent int) []Quota {
	counters := v.EventCounters(workspace)
	events := Quota{workspace, QuotaEvents, counters.Pending, maxPendingEvents, false}
	if size := (Quota{workspace, QuotaEvents, counters.Bytes, maxPendingBytes, true}); size.Percent() > events.Percent() {
		events = size
	}
	deployments := Quota{workspace, QuotaDeployments, len(slices.Collect(v.Deployments(workspace))), maxDeployments, false}
	if deployments.Percent() >= minPercent {
		deployments.Used = len(requiredDeployments(v, workspace))
	}
	all := []Quota{events, {workspace, QuotaStates, v.VariableCount(workspace), maxVariables, false}, deployments}
	return slices.DeleteFunc(all, func(q Quota) bool { return q.Percent() < minPercent })
}

// requiredDeployments returns the deployments that a new one cannot evict.
func requiredDeployments(v *state.View, workspace string) []*state.Deployment {
	all := slices.Collect(v.Deployments(workspace))
	if !slices.ContainsFunc(all, func(d *state.Deployment) bool { return d.Script }) {
		return all
	}
	return slices.DeleteFunc(all, evictableScripts(v, workspace))
}

// Consumer is the user of a share of a quota: an event key, the workflow or client that has set
// states, or the client that has deployed.
type Consumer struct {
	Name     string // "" for clients without a name
	IsPrefix bool   // Name is the start of several event keys
	Used     int
}

// LargestConsumer scans everything that counts toward the quota.
func (q Quota) LargestConsumer(v *state.View) Consumer {
	usage := map[string]int{}
	switch q.Kind {
	case QuotaEvents:
		for e := range v.Events(q.Workspace) {
			if q.InBytes {
				usage[e.Key] += eventSize(e)
			} else {
				usage[e.Key]++
			}
		}
		return largestKeyOrPrefix(usage)
	case QuotaStates:
		for x := range v.Variables(q.Workspace) {
			if x.Value != nil {
				usage[cmp.Or(x.Workflow, x.SetBy)]++
			}
		}
	case QuotaDeployments:
		for _, d := range requiredDeployments(v, q.Workspace) {
			usage[d.Current().By]++
		}
	}
	return largestConsumer(usage)
}

func largestConsumer(usage map[string]int) (largest Consumer) {
	for name, used := range usage {
		if used > largest.Used || used == largest.Used && name < largest.Name {
			largest = Consumer{Name: name, Used: used}
		}
	}
	return largest
}

// largestKeyOrPrefix returns the largest key, unless the keys with some prefix use more than twice
// as much. Most keys contain an ID, as in paid:7, so that no single key is large.
func largestKeyOrPrefix(byKey map[string]int) Consumer {
	byPrefix := map[string]int{}
	for key, used := range byKey {
		if i := strings.IndexAny(key, ":/"); i >= 0 {
			byPrefix[key[:i+1]] += used
		} else if i := strings.IndexAny(key, "-_. "); i >= 0 {
			byPrefix[key[:i+1]] += used
		}
	}
	key, group := largestConsumer(byKey), largestConsumer(byPrefix)
	if group.Used <= 2*key.Used {
		return key
	}
	prefix := Consumer{Name: group.Name, IsPrefix: true}
	for key, used := range byKey { // the prefix a- also matches the group a-b:
		if strings.HasPrefix(key, prefix.Name) {
			prefix.Used += used
		}
	}
	return prefix
}

// Describe returns a phrase that continues a sentence that starts with the workspace's name.
func (q Quota) Describe(largest Consumer) string {
	noun, consumer := q.Kind, cmp.Or(largest.Name, "an anonymous client")
	if q.Kind == QuotaEvents {
		noun, consumer = "unconsumed events", fmt.Sprintf("the key %q", largest.Name)
	}
	if largest.IsPrefix {
		consumer = fmt.Sprintf("the key prefix %q", largest.Name)
	}
	limit, share := fmt.Sprint(q.Limit, " ", noun), fmt.Sprint(largest.Used)
	if q.InBytes {
		limit, share = fmt.Sprintf("%d MiB of %s", q.Limit>>20, noun), fmt.Sprintf("%.1f MiB", float64(largest.Used)/(1<<20))
	}
	usage := fmt.Sprintf("uses %d%% of its quota of %s", q.Percent(), limit)
	if q.Used >= q.Limit {
		usage = fmt.Sprintf("has exhausted its quota of %s, so new ones are refused", limit)
	}
	return fmt.Sprintf("%s; the largest consumer is %s, with %s", usage, consumer, share)
}
