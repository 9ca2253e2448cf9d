package quotas

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// QuotaWarningPercent is the usage from which a quota is reported.
const QuotaWarningPercent = 80

// quotaKind defines a limit that fills up over time. A row in quotaKinds is all that doctor, the
// home page, the quota alert and the metric need. The request that adds to the usage enforces it.
type quotaKind struct {
	name   string // in JSON and in the metric's label; never changes
	noun   string // follows the limit, as in "100 deployments"
	ofMesh bool   // the quota belongs to the whole mesh, and the workspace is always ""
	// usage sets Used, Limit and InBytes. A Limit of 0 means that there is none. It is called for
	// every evaluation of an alert, so it must not scan a large table.
	usage func(v *state.View, workspace string) Quota
	// largest is optional. It is called only to report the quota, and may scan.
	largest func(v *state.View, q Quota) Consumer
	// remedy says how to free or raise the quota. {workspace} stands for " -w NAME", and {keys} for
	// the flag that selects the largest consumer: --key or --prefix.
	remedy string
}

var quotaKinds = []quotaKind{
	{
		name: "events", noun: "unconsumed events",
		usage: func(v *state.View, workspace string) Quota {
			counters := v.EventCounters(workspace)
			return countOrSize(counters.Pending, core.MaxPendingEvents, counters.Bytes, core.MaxPendingBytes)
		},
		largest: largestEventKey,
		// The command has no quotes around it, because the key may need its own.
		remedy: "if no run will consume these events, delete them: coflux events delete {keys}{workspace}",
	},
	{
		name: "states", noun: "states",
		usage: func(v *state.View, workspace string) Quota {
			return Quota{Used: v.VariableCount(workspace), Limit: query.MaxVariables}
		},
		largest: largestStateWriter,
		remedy:  "see 'coflux state list{workspace}', and remove unneeded states with 'coflux state delete'",
	},
	{
		name: "deployments", noun: "deployments",
		usage: func(v *state.View, workspace string) Quota {
			all := slices.Collect(v.Deployments(workspace))
			if len(all) < deployments.MaxDeployments/2 { // finding the scripts in use is expensive
				return Quota{Used: len(slices.DeleteFunc(all, func(d *state.Deployment) bool { return d.Script })), Limit: deployments.MaxDeployments}
			}
			return Quota{Used: len(requiredDeployments(v, workspace)), Limit: deployments.MaxDeployments}
		},
		largest: largestDeployer,
		remedy:  "see 'coflux deployments{workspace}', and remove unneeded ones with 'coflux deployments remove'",
	},
	{
		name: "targets", noun: "task and workflow declarations",
		usage:  targetsUsage,
		remedy: "remove tasks or deployments that you no longer need, or move a project to another workspace",
	},
	{
		name: "env", noun: "environment variables",
		usage:  envUsage,
		remedy: "see 'coflux env list{workspace}', and remove unneeded variables with 'coflux env delete'",
	},
	{
		name: "trigger-files", noun: "files for one trigger",
		usage: func(v *state.View, workspace string) Quota {
			return Quota{Used: largestTrigger(v, workspace).Used, Limit: state.MaxTriggerFiles}
		},
		largest: func(v *state.View, q Quota) Consumer { return largestTrigger(v, q.Workspace) },
		remedy:  "move old files elsewhere, or narrow the trigger's pattern",
	},
	{
		name: "pools", noun: "pools",
		usage: func(v *state.View, workspace string) Quota {
			return Quota{Used: len(slices.Collect(v.Pools(workspace))), Limit: pools.MaxPools}
		},
		remedy: "see 'coflux pools{workspace}', and remove unneeded ones with 'coflux pools remove'",
	},
	{
		name: "once", noun: "once= keys", ofMesh: true,
		usage: func(v *state.View, _ string) Quota {
			return Quota{Used: v.OnceKeyCount(), Limit: query.MaxOnceKeys}
		},
		remedy: once.OnceQuotaRemedy,
	},
	{
		name: "memory", noun: "memory for runs", ofMesh: true,
		usage: func(v *state.View, _ string) Quota {
			memory := StateMemoryOf(v)
			return Quota{Used: int(memory.Used), Limit: int(memory.Limit), InBytes: true}
		},
		largest: largestBacklog,
		remedy:  stateMemoryRemedy,
	},
	{
		name: "calendars", noun: "calendars", ofMesh: true,
		usage: func(v *state.View, _ string) Quota {
			return Quota{Used: len(slices.Collect(v.Calendars())), Limit: schedules.MaxCalendars}
		},
		remedy: "see 'coflux calendars list', and remove unneeded ones with 'coflux calendars delete'",
	},
	calendarQuota("calendar-days", "custom days in one calendar", schedules.MaxCalendarDays, schedules.CustomDays),
	calendarQuota("calendar-files", "imported files in one calendar", schedules.MaxImports, func(c *state.Calendar) int { return len(c.Imports) }),
	{
		name: "issuers", noun: "token issuers", ofMesh: true,
		usage: func(v *state.View, _ string) Quota {
			return Quota{Used: len(slices.Collect(v.Issuers())), Limit: auth.MaxIssuers}
		},
		remedy: "see 'coflux issuers list', and remove unneeded ones with 'coflux issuers remove'",
	},
}

// Quota is the usage of a limit that fills up over time.
type Quota struct {
	Workspace   string // "" for a quota of the whole mesh
	Kind        string
	Used, Limit int
	InBytes     bool // Used and Limit are sizes
	kind        *quotaKind
}

// Percent returns the usage, rounded down. It is at least 100 if the quota is exhausted.
func (q Quota) Percent() int { return int(100 * int64(q.Used) / int64(q.Limit)) }

// Quotas returns the quotas whose usage is at least minPercent: those of a workspace, or those of
// the whole mesh if workspace is "".
func Quotas(v *state.View, workspace string, minPercent int) (quotas []Quota) {
	for i := range quotaKinds {
		kind := &quotaKinds[i]
		if kind.ofMesh != (workspace == "") {
			continue
		}
		if q := kind.usage(v, workspace); q.Limit > 0 && q.Percent() >= minPercent {
			q.Workspace, q.Kind, q.kind = workspace, kind.name, kind
			quotas = append(quotas, q)
		}
	}
	return quotas
}

// countOrSize returns the usage of whichever limit is closer.
func countOrSize(count, countLimit, size, sizeLimit int) Quota {
	byCount, bySize := Quota{Used: count, Limit: countLimit}, Quota{Used: size, Limit: sizeLimit, InBytes: true}
	if bySize.Percent() > byCount.Percent() {
		return bySize
	}
	return byCount
}

// calendarQuota defines a limit of each calendar. Its usage is that of the fullest one.
func calendarQuota(name, noun string, limit int, used func(*state.Calendar) int) quotaKind {
	fullest := func(v *state.View, _ Quota) Consumer {
		usage := map[string]int{}
		for c := range v.Calendars() {
			usage[c.Name] = used(c)
		}
		return largestConsumer(usage)
	}
	return quotaKind{
		name: name, noun: noun, ofMesh: true, largest: fullest,
		usage:  func(v *state.View, _ string) Quota { return Quota{Used: fullest(v, Quota{}).Used, Limit: limit} },
		remedy: "remove old ones with 'coflux calendars set --forget'",
	}
}

func envUsage(v *state.View, workspace string) Quota {
	count, size := 0, 0
	if latest := v.LatestEnv(workspace); latest != nil {
		for _, x := range latest.Vars {
			count, size = count+1, size+len(x.Name)+len(x.Value)
		}
	}
	return countOrSize(count, deployments.MaxEnvVars, size, deployments.MaxEnvBytes)
}

// requiredDeployments returns the deployments that a new one cannot evict.
func requiredDeployments(v *state.View, workspace string) []*state.Deployment {
	all := slices.Collect(v.Deployments(workspace))
	if !slices.ContainsFunc(all, func(d *state.Deployment) bool { return d.Script }) {
		return all
	}
	return slices.DeleteFunc(all, deployments.EvictableScripts(v, workspace))
}

// Consumer is the user of a share of a quota, such as a key, a workflow or a client. The zero value
// means that it is not known.
type Consumer struct {
	Name     string // "" for clients without a name
	IsKey    bool
	IsPrefix bool   // Name is the start of several keys
	Unit     string // of Used, if it is not that of the quota
	Used     int
}

// LargestConsumer may scan everything that counts toward the quota.
func (q Quota) LargestConsumer(v *state.View) Consumer {
	if q.kind.largest == nil {
		return Consumer{}
	}
	return q.kind.largest(v, q)
}

func largestEventKey(v *state.View, q Quota) Consumer {
	usage := map[string]int{}
	for e := range v.Events(q.Workspace) {
		if q.InBytes {
			usage[e.Key] += query.EventSize(e)
		} else {
			usage[e.Key]++
		}
	}
	return largestKeyOrPrefix(usage)
}

func largestStateWriter(v *state.View, q Quota) Consumer {
	usage := map[string]int{}
	for x := range v.Variables(q.Workspace) {
		if x.Value != nil {
			usage[cmp.Or(x.Workflow, x.SetBy)]++
		}
	}
	return largestConsumer(usage)
}

func largestTrigger(v *state.View, workspace string) (largest Consumer) {
	for t := range v.Triggers(workspace) {
		if !t.Removed && t.Files > largest.Used {
			largest = Consumer{Name: t.Name(), Used: t.Files}
		}
	}
	return largest
}

func largestDeployer(v *state.View, q Quota) Consumer {
	usage := map[string]int{}
	for _, d := range requiredDeployments(v, q.Workspace) {
		usage[d.Current().By]++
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
		key.IsKey = true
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

// Describe returns a phrase that follows "the workspace" or "the mesh".
func (q Quota) Describe(largest Consumer) string {
	limit, share := fmt.Sprint(q.Limit, " ", q.kind.noun), fmt.Sprint(largest.Used)
	if q.InBytes {
		unit, name := 1<<20, "MiB"
		if q.Limit < unit {
			unit, name = 1<<10, "KiB"
		}
		limit, share = fmt.Sprintf("%d %s of %s", q.Limit/unit, name, q.kind.noun), fmt.Sprintf("%.1f %s", float64(largest.Used)/float64(unit), name)
	}
	usage := fmt.Sprintf("uses %d%% of its quota of %s", q.Percent(), limit)
	if q.Used >= q.Limit {
		usage = fmt.Sprintf("has exhausted its quota of %s, so new ones are refused", limit)
	}
	if largest.Unit != "" {
		share = fmt.Sprint(largest.Used, " ", largest.Unit)
	}
	consumer := cmp.Or(largest.Name, "an anonymous client")
	switch {
	case largest.Used == 0:
		return usage
	case largest.IsPrefix:
		consumer = fmt.Sprintf("the key prefix %q", largest.Name)
	case largest.IsKey:
		consumer = fmt.Sprintf("the key %q", largest.Name)
	}
	return fmt.Sprintf("%s; the largest consumer is %s, with %s", usage, consumer, share)
}

// Remedy says how to free or raise the quota.
func (q Quota) Remedy(v *state.View, largest Consumer) string {
	workspace, flag := "", "--key "
	if ws := v.Workspace(q.Workspace); ws != nil && ws.Name != "default" {
		workspace = " -w " + escape.ShellQuote(ws.Name)
	}
	if largest.IsPrefix {
		flag = "--prefix "
	}
	return strings.NewReplacer("{workspace}", workspace, "{keys}", flag+escape.ShellQuote(largest.Name)).Replace(q.kind.remedy)
}

// targetsUsage returns the size of the largest declaration in a workspace, which must fit in an entry.
func targetsUsage(v *state.View, workspace string) Quota {
	q := Quota{Limit: state.MaxEntry, InBytes: true}
	for s := range v.SessionsByWorkspace(workspace) {
		q.Used = max(q.Used, state.DeclaredBytes(s.Targets))
	}
	return q
}
