package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The statuses of a check.
const (
	OK      = "ok"
	Failed  = "failed"
	Unknown = "unknown" // the data was not available
	Skipped = "skipped"
)

// Report is the outcome of all checks.
type Report struct {
	// Healthy is true if no check failed or has an unknown status.
	Healthy bool          `json:"healthy"`
	Quorum  bool          `json:"quorum"`
	Checks  []CheckResult `json:"checks"`
}

// CheckResult is the outcome of one check.
type CheckResult struct {
	Name     string    `json:"name"`
	Status   string    `json:"status"`
	Summary  string    `json:"summary,omitempty"`
	Findings []Finding `json:"findings"`
	// Notes are possible problems. They do not affect Status.
	Notes []Finding `json:"notes,omitempty"`
	// Unreported names the nodes that could not be checked. They do not affect Status.
	Unreported []string `json:"unreported,omitempty"`
}

// Finding is a problem and what to do about it.
type Finding struct {
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
	// Subject is set if the problem is in one workspace.
	Subject *Subject `json:"subject,omitempty"`
}

// Subject identifies what a finding is about: a workspace, or something in it.
type Subject struct {
	Workspace  string `json:"workspace"` // name
	RunID      string `json:"runId,omitempty"`
	Trigger    string `json:"trigger,omitempty"`
	Deployment string `json:"deployment,omitempty"`
	Schedule   string `json:"schedule,omitempty"`
	Pool       string `json:"pool,omitempty"`
	Quota      string `json:"quota,omitempty"`  // such as events, states or deployments
	Kind       string `json:"kind,omitempty"`   // what is wrong with the trigger: paused, failing, overdue or waiting; or the kind of a pool's problem
	Reason     string `json:"reason,omitempty"` // the cause, for a run, a schedule or a trigger
	Since      int64  `json:"since,omitempty"`  // when the run got stuck, in ms
}

func (r *CheckResult) add(remedy, format string, args ...any) {
	r.addFor(nil, remedy, format, args...)
}

func (r *CheckResult) addFor(subject *Subject, remedy, format string, args ...any) {
	r.Status, r.Findings = Failed, append(r.Findings, Finding{fmt.Sprintf(format, args...), remedy, subject})
}

// note adds a possible problem, which does not fail the check. subject may be nil.
func (r *CheckResult) note(subject *Subject, remedy, format string, args ...any) {
	r.Notes = append(r.Notes, Finding{fmt.Sprintf(format, args...), remedy, subject})
}

// DefaultMaxBackupAge is the default for Options.MaxBackupAge.
const DefaultMaxBackupAge = 7 * 24 * time.Hour

// Options configure the checks.
type Options struct {
	Skip         []string // names of checks
	MaxBackupAge time.Duration
	// UTC formats times in UTC instead of local time, for readers on other machines.
	UTC bool
}

type checker struct {
	Snapshot
	Options
}

func (c checker) formatTime(ms int64) string {
	if c.UTC {
		return formatUTC(ms)
	}
	return time.UnixMilli(ms).Format(time.DateTime)
}

var checks = []struct {
	name string
	run  func(checker, *CheckResult)
	// restart marks the checks that must pass before the next node is restarted.
	restart bool
}{
	{"quorum", checker.quorum, true},
	{"nodes", checker.nodes, true},
	{"modules", checker.modules, true},
	{"drains", checker.drains, false},
	{"network", checker.network, false},
	{"disks", checker.disks, false},
	{"clocks", checker.clocks, false},
	{"timezones", checker.timezones, false},
	{"versions", checker.versions, false},
	{"certificates", checker.certificates, false},
	{"runs", checker.runs, false},
	{"triggers", checker.triggers, false},
	{"backups", checker.backups, false},
	{"schedules", checker.schedules, false},
	{"quotas", checker.quotas, false},
	{"tokens", checker.tokens, false},
	{"pools", checker.pools, false},
}

// Names returns the names of all checks.
func Names() (names []string) {
	for _, c := range checks {
		names = append(names, c.name)
	}
	return names
}

// Check runs the checks.
func Check(f Snapshot, o Options) Report {
	f.Mesh.Nodes = slices.DeleteFunc(slices.Clone(f.Mesh.Nodes), func(n apitype.Node) bool { return n.Past })
	f.Workspaces = slices.SortedFunc(slices.Values(f.Workspaces), func(a, b Workspace) int { return strings.Compare(a.Name, b.Name) })
	report := Report{Healthy: true, Quorum: f.Mesh.Quorum}
	for _, c := range checks {
		r := CheckResult{Name: c.name, Status: OK, Findings: []Finding{}}
		if slices.Contains(o.Skip, c.name) {
			r.Status = Skipped
		} else {
			c.run(checker{f, o}, &r)
		}
		report.Healthy = report.Healthy && (r.Status == OK || r.Status == Skipped)
		report.Checks = append(report.Checks, r)
	}
	return report
}

// Failed reports whether a check has findings.
func (r Report) Failed() bool {
	return slices.ContainsFunc(r.Checks, func(result CheckResult) bool { return result.Status == Failed })
}

// RestartBlocker returns the first reason why it is not safe to restart another node, or "" if it
// is.
func (r Report) RestartBlocker() string {
	for i, result := range r.Checks {
		if checks[i].restart && result.Status == Failed {
			return result.Findings[0].Problem
		}
	}
	if !r.Quorum {
		return "the mesh has no quorum"
	}
	return ""
}

// lacksQuorum marks a check as unknown if the mesh has no quorum, and reports whether it did.
func (c checker) lacksQuorum(r *CheckResult) bool {
	if !c.Mesh.Quorum {
		r.Status = Unknown
		r.Summary = "cannot be checked without a quorum"
	}
	return r.Status == Unknown
}

const waitRemedy = "wait; if this persists, check the node's log"

func (c checker) nodes(r *CheckResult) {
	if r.Summary = fmt.Sprintf("%d nodes", len(c.Mesh.Nodes)); len(c.Mesh.Nodes) == 1 {
		r.Summary = "1 node"
	}
	c.noteStalls(r)
	c.noteUnenforced(r)
	for _, n := range c.Mesh.Nodes {
		name := n.Name
		if name == "" {
			name = n.ID
		}
		switch d := c.nodeDiagnostics(n); {
		case n.DiskFull && (n.SilentSince != nil || d.NotReady != "" && c.Mesh.Quorum):
			r.add("free space on that disk", "%s is online, but not ready, and its disk is full", name)
		case n.IsWorker():
			r.add(fmt.Sprintf("if it has ended, run 'coflux nodes lost %s', so that nothing waits for its executions", escape.ShellQuote(name)), "worker %s is out of contact", name)
		case n.State == "gone" || n.SilentSince != nil:
			r.add(fmt.Sprintf("start it; if it is permanently lost, run 'coflux nodes remove %s'", escape.ShellQuote(name)), "%s is offline", name)
		case n.State != "alive" || n.Slots == nil:
			r.add("check its load, its log and the network", "%s is not responding", name)
		case n.Role == "other mesh":
			r.add("stop it, or join it with an empty data directory", "%s belongs to a different mesh", name)
		case n.Leaving != "":
			r.add(fmt.Sprintf("wait, or run 'coflux nodes remove %s --cancel'", escape.ShellQuote(name)), "%s is being removed: %s", name, n.Leaving)
		case n.Draining:
			r.add("wait until it has restarted", "%s is stopping", name)
		case n.Role == "none":
			r.add(waitRemedy, "%s has not joined the cluster yet", name)
		case d.NotReady != "" && c.Mesh.Quorum:
			r.add(waitRemedy, "%s is not ready: %s", name, d.NotReady)
		}
	}
}

func (s Snapshot) nodeDiagnostics(n apitype.Node) apitype.NodeDiagnostics {
	for _, d := range s.Diagnostics.Nodes {
		if d.ID == n.ID {
			return d
		}
	}
	return apitype.NodeDiagnostics{Error: "not reported"}
}

func (c checker) modules(r *CheckResult) {
	c.noteMissingSecrets(r)
	warned := map[string]bool{} // nodes that serve the same code have the same warnings
	for _, n := range c.Mesh.Nodes {
		if n.State != "alive" {
			continue
		}
		if n.Workspace == "" && !n.Hidden {
			r.add(waitRemedy, "%s has not announced its modules yet", n.Name)
		}
		failures := c.nodeDiagnostics(n).ImportErrors
		for _, name := range slices.Sorted(maps.Keys(failures)) {
			r.add("the import has worked before, so check what has changed on that machine: a package, or a file, setting or server that the import uses", "%s can no longer import module %s: %s", n.Name, name, failures[name])
		}
		for _, warning := range c.nodeDiagnostics(n).ImportWarnings {
			if !warned[warning] {
				warned[warning] = true
				r.note(nil, "change the code or its settings, and deploy it or restart the node", "%s", warning)
			}
		}
		for _, name := range n.Importing {
			r.add(waitRemedy, "%s is still importing module %s", n.Name, name)
		}
		for _, m := range n.Modules {
			switch {
			case m.Error != nil:
				r.add("fix the code or install what is missing; 'coflux nodes' shows the whole error", "%s cannot import module %s: %s", n.Name, m.Name, truncate.Runes(strings.Join(strings.Fields(*m.Error), " "), 300, "…"))
			case len(m.Refused) > 0:
				r.add("fix the definition", "%s does not serve all of module %s: %s", n.Name, m.Name, m.Refused[0])
			case !m.Serving && len(m.Plain) == 0 || m.Targets > 0 && c.Mesh.Quorum && !c.connected(n, m):
				r.add(waitRemedy, "%s is not serving module %s yet", n.Name, m.Name)
			}
		}
	}
	for _, w := range c.Workspaces {
		for _, name := range slices.Sorted(maps.Keys(w.Deployments)) {
			for _, v := range w.Deployments[name].Versions {
				if hosts := slices.Sorted(maps.Keys(v.ImportErrors)); len(hosts) > 0 {
					r.addFor(&Subject{Workspace: w.Name, Deployment: name},
						"restore what the import needs, or continue its runs on the current version with 'coflux runs move', adding --queued for those that have not started",
						"queued runs need version %d of deployment %s of workspace %s, but %s %s", v.Version, name, w.Name, hosts[0], v.ImportErrors[hosts[0]])
				}
			}
			nodes := w.Deployments[name].Nodes
			if d := w.Deployments[name]; len(d.Modules) > 0 && len(nodes)+len(d.Workers)+len(w.Sessions) == 0 {
				r.note(&Subject{Workspace: w.Name, Deployment: name}, query.ServeAdvice(w.Name),
					"no node serves workspace %s, which has deployment %s", w.Name, name)
			}
			for _, node := range slices.Sorted(maps.Keys(nodes)) {
				if nodes[node] != "" {
					r.addFor(&Subject{Workspace: w.Name, Deployment: name},
						"wait if it is importing; otherwise fix the code and deploy again, or run 'coflux rollback'",
						"%s does not have deployment %s of workspace %s: %s", node, name, w.Name, nodes[node])
				}
			}
		}
	}
}

// connected reports whether the leader can send the node work for a module, or for those that it
// provides.
func (c checker) connected(n apitype.Node, m apitype.NodeModule) bool {
	for _, w := range c.Workspaces {
		if w.Name != n.Workspace {
			continue
		}
		for _, s := range w.Sessions {
			declared := func(module string) bool { return len(s.Targets[module]) > 0 }
			if s.Node == n.Name && s.Connected && (declared(m.Name) || slices.ContainsFunc(m.Provides, declared)) {
				return true
			}
		}
		return false
	}
	return true // the workspace is archived
}

func (c checker) drains(r *CheckResult) {
	if c.Mesh.Paused {
		r.add("check the runs and schedules, then run 'coflux resume'", "the mesh is paused because it was recovered or restored")
	}
	for _, w := range c.Workspaces {
		if w.Paused {
			r.addFor(&Subject{Workspace: w.Name}, "when you are ready, run 'coflux workspaces resume"+workspaceFlag(w.Name)+"'", "workspace %s is paused", w.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Mesh.Drains)) {
		r.add(fmt.Sprintf("when its maintenance is finished, run 'coflux nodes back %s'", escape.ShellQuote(name)),
			"%s has been drained since %s", name, c.formatTime(c.Mesh.Drains[name].At))
	}
}

// faults adds the faults whose kind matches. Each fault's message ends with its remedy.
func (c checker) faults(r *CheckResult, matches func(kind string) bool) {
	for _, f := range c.Mesh.Faults {
		if !matches(f.Kind) {
			continue
		}
		problem, remedy := f.Text, "see 'coflux nodes'"
		if i := strings.LastIndex(f.Text, ": "); i >= 0 {
			problem, remedy = f.Text[:i], f.Text[i+2:]
		}
		r.add(remedy, "%s", problem)
	}
}

func isClockFault(kind string) bool    { return kind == "clock" || kind == "time" }
func isTimeZoneFault(kind string) bool { return kind == "time zones" }

func (c checker) clocks(r *CheckResult)    { c.faults(r, isClockFault) }
func (c checker) timezones(r *CheckResult) { c.faults(r, isTimeZoneFault) }

func (c checker) network(r *CheckResult) {
	c.faults(r, func(kind string) bool { return !isClockFault(kind) && !isTimeZoneFault(kind) })
	if c.Mesh.Insecure {
		r.add("start the nodes without --insecure to require tokens", "any machine that can reach this node can run any command on it")
	}
}

// A disk is nearly full if it has less free space than both of these.
const (
	minFreeFraction = 0.1
	minFreeBytes    = 20 << 30
)

func (c checker) disks(r *CheckResult) {
	defer c.diskLimit(r)
	defer c.collectionProblems(r)
	c.hangingDisks(r)
	for _, w := range c.Diagnostics.FullWorkers {
		r.add("free some space, or restart the worker with another TMPDIR", "%s", w.Text)
	}
	remedy := c.fullDiskRemedy()
	var unreported []string
	defer func() { r.noteUnreported(unreported) }()
	for _, n := range c.Mesh.Nodes {
		if f := n.DiskForecast; f != nil {
			r.note(nil, remedy, "the disk of %s %s", n.Name, f.Text)
		}
		switch m := n.Machine; {
		case n.DiskFull:
			r.add(remedy, "the disk of %s is full, so it refuses values, files and log lines", n.Name)
		case m == nil:
			unreported = append(unreported, n.Name)
		case float64(m.DiskTotal-m.DiskUsed) < min(minFreeFraction*float64(m.DiskTotal), minFreeBytes):
			r.add(remedy, "the disk of %s has only %s of %s free", n.Name, bytesize.Format(float64(m.DiskTotal-m.DiskUsed)), bytesize.Format(float64(m.DiskTotal)))
		}
	}
}

// certificateWarningPeriod is how long before its expiry a certificate is reported. Automatic
// renewals happen earlier.
const certificateWarningPeriod = 14 * 24 * time.Hour

func (c checker) certificates(r *CheckResult) {
	const remedy = "replace the files specified by --tls-cert and --tls-key; the node reloads them"
	for _, d := range c.Diagnostics.Nodes {
		switch left := time.UnixMilli(d.CertificateExpires).Sub(c.Now); {
		case d.CertificateError != "":
			r.add(remedy, "%s cannot load its certificate: %s", d.Name, d.CertificateError)
		case d.CertificateExpires == 0:
		case left <= 0:
			r.add(remedy, "the certificate of %s expired at %s", d.Name, c.formatTime(d.CertificateExpires))
		case left < certificateWarningPeriod:
			r.add(remedy, "the certificate of %s expires at %s", d.Name, c.formatTime(d.CertificateExpires))
		}
	}
	r.noteUnreported(c.withoutDiagnostics())
}

// withoutDiagnostics returns the names of the nodes that have not reported their diagnostics.
func (c checker) withoutDiagnostics() (names []string) {
	for _, n := range c.Mesh.Nodes {
		if c.nodeDiagnostics(n).Error != "" {
			names = append(names, n.Name)
		}
	}
	return names
}

// noteUnreported records the nodes that were omitted from a check.
func (r *CheckResult) noteUnreported(names []string) {
	if r.Unreported = names; len(names) > 0 {
		r.Summary = strings.TrimPrefix(r.Summary+"; no report from "+strings.Join(names, ", "), "; ")
	}
}

func (c checker) runs(r *CheckResult) {
	if c.lacksQuorum(r) {
		return
	}
	for _, s := range c.Diagnostics.Stuck {
		r.addFor(&Subject{Workspace: s.Workspace, RunID: s.RunID, Reason: s.Reason, Since: s.Since},
			fmt.Sprintf("see 'coflux why %s%s', then remove the cause or cancel the run", s.RunID, workspaceFlag(s.Workspace)),
			"run %s has been stuck since %s: %s", s.RunID, c.formatTime(s.Since), s.Reason)
	}
	for _, s := range c.Diagnostics.Suspects {
		r.note(&Subject{Workspace: s.Workspace, RunID: s.RunID},
			fmt.Sprintf("check the system logs of these machines. If it is the cause, run 'coflux runs cancel %s%s', and limit its memory with limits=",
				s.RunID, workspaceFlag(s.Workspace)),
			"%s/%s may be crashing its machines: step %s was running each time a node was lost (%s), most recently at %s",
			s.Module, s.Target, s.StepID, strings.Join(s.Nodes, ", then "), c.formatTime(s.LostAt))
	}
	c.onceGaps(r)
	c.unknownOutcomes(r)
	c.noteTruncated(r, "stuck", "causes of stuck runs", "queue")
	c.noteTruncated(r, "suspects", "tasks that may be crashing their machines", "runs --status running,failed,abandoned")
}

func workspaceFlag(name string) string {
	if name == "default" {
		return ""
	}
	return " -w " + escape.ShellQuote(name)
}

func (c checker) triggers(r *CheckResult) {
	if c.lacksQuorum(r) {
		return
	}
	for _, w := range c.Workspaces {
		for _, name := range slices.Sorted(maps.Keys(w.Triggers)) {
			remedy := fmt.Sprintf("see 'coflux triggers inspect %s%s'", escape.ShellQuote(name), workspaceFlag(w.Name))
			report := func(kind, reason string) {
				r.addFor(&Subject{Workspace: w.Name, Trigger: name, Kind: kind, Reason: reason}, remedy, "trigger %s is %s: %s", name, kind, reason)
			}
			switch t := w.Triggers[name]; {
			case t.Paused && t.Reason != "":
				report("paused", t.Reason)
			case t.Paused:
			case t.Trouble != "":
				report("failing", t.Trouble)
			case t.Overdue != "":
				report("overdue", t.Overdue)
			case t.Existing != nil:
				command := "coflux triggers resume " + escape.ShellQuote(name) + workspaceFlag(w.Name)
				remedy = "run them with '" + command + " --existing run', or use --existing skip"
				report("waiting", "choose whether to run or skip its "+t.Existing.String())
			}
		}
	}
}

// isTemporary reports whether all nodes that have responded run with --temporary.
func (c checker) isTemporary() bool {
	temporary := func(d apitype.NodeDiagnostics) bool { return d.Temporary }
	permanent := func(d apitype.NodeDiagnostics) bool { return !d.Temporary && d.Error == "" }
	return slices.ContainsFunc(c.Diagnostics.Nodes, temporary) && !slices.ContainsFunc(c.Diagnostics.Nodes, permanent)
}

func (c checker) backups(r *CheckResult) {
	const remedy = "run 'coflux backup save FILE' regularly, and keep the file on another machine"
	var last int64
	for _, d := range c.Diagnostics.Nodes {
		last = max(last, d.LastBackup)
	}
	switch {
	case c.isTemporary():
		r.Summary = "not needed: this is a temporary mesh"
	case last == 0:
		r.add(remedy, "no node has a record of a backup")
	case c.Now.Sub(time.UnixMilli(last)) > c.MaxBackupAge:
		r.add(remedy, "the last backup was saved at %s", c.formatTime(last))
	default:
		r.Summary = "last saved at " + c.formatTime(last)
	}
	r.noteUnreported(c.withoutDiagnostics())
}
