package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

const day = 24 * time.Hour

var now = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func healthySnapshot() Snapshot {
	f := Snapshot{Now: now, Mesh: apitype.Nodes{Quorum: true, Survives: 1}, Diagnostics: &apitype.Diagnostics{Quotas: []apitype.Quota{}, DeployedTokens: []apitype.DeployedToken{}}}
	w := Workspace{Name: "prod", Sessions: map[string]apitype.Session{}}
	for _, name := range []string{"a", "b"} {
		f.Mesh.Nodes = append(f.Mesh.Nodes, apitype.Node{ID: "id-" + name, Name: name, Role: "voter", State: "alive", Version: "0.2.0", Slots: new(4), Workspace: "prod",
			Modules: []apitype.NodeModule{{Name: "shop", Targets: 1, Serving: true}}, Machine: &apitype.MachineUse{DiskTotal: 1000 << 30, DiskUsed: 950 << 30}})
		f.Diagnostics.Nodes = append(f.Diagnostics.Nodes, apitype.NodeDiagnostics{ID: "id-" + name, Name: name})
		w.Sessions[name] = apitype.Session{Node: name, Connected: true, Targets: map[string][]string{"shop": {"report"}}}
	}
	f.Diagnostics.Nodes[1].LastBackup = now.Add(-day).UnixMilli()
	f.Workspaces = []Workspace{w}
	return f
}

// Each problem fails exactly one check, and only some problems block a rolling upgrade.
func TestChecks(t *testing.T) {
	t.Parallel()
	fault := func(kind string) func(*Snapshot) {
		return func(f *Snapshot) {
			f.Mesh.Faults = []apitype.Fault{{Kind: kind, Text: "b at 10.0.0.2:7946 is wrong: fix it"}}
		}
	}
	for _, c := range []struct {
		check, want   string
		blocksUpgrade bool
		mutate        func(*Snapshot)
	}{
		{"", "", false, func(*Snapshot) {}},
		{"", "", false, func(f *Snapshot) { f.Mesh.Nodes[1].State, f.Mesh.Nodes[1].Past = "gone", true }},
		{"", "", false, func(f *Snapshot) { f.Mesh.Nodes[1].Hidden, f.Mesh.Nodes[1].Modules = true, nil }},
		{"", "", false, func(f *Snapshot) { f.Diagnostics.Nodes[0].CertificateExpires = now.Add(20 * day).UnixMilli() }},
		{"", "", false, func(f *Snapshot) {
			f.Workspaces[0].Triggers = map[string]apitype.Trigger{"t": {Paused: true, Trouble: "old"}}
		}},
		{"", "", false, func(f *Snapshot) { f.Mesh.Nodes[1].Workspace = "archived" }},
		{"modules", "b has not announced", true, func(f *Snapshot) { f.Mesh.Nodes[1].Workspace, f.Mesh.Nodes[1].Modules = "", nil }},
		{"modules", "b is still importing module ml", true, func(f *Snapshot) { f.Mesh.Nodes[1].Importing = []string{"ml"} }},
		{"quorum", "the mesh is catching up", true, func(f *Snapshot) {
			f.Mesh.Survives, f.Mesh.Standing, f.Mesh.Nodes = 0, "is catching up", append(f.Mesh.Nodes, f.Mesh.Nodes[1])
		}},
		{"modules", "b can no longer import module shop: x", true, func(f *Snapshot) { f.Diagnostics.Nodes[1].ImportErrors = map[string]string{"shop": "x"} }},
		{"drains", "'coflux workspaces resume -w prod'", false, func(f *Snapshot) { f.Workspaces[0].Paused = true }},
		{"quorum", "diverged", true, func(f *Snapshot) { f.Mesh.Nodes[0].Divided = true }},
		{"nodes", "b is offline; start it", true, func(f *Snapshot) { f.Mesh.Nodes[1].State = "gone" }},
		{"nodes", "b is not responding", true, func(f *Snapshot) { f.Mesh.Nodes[1].Slots = nil }},
		{"nodes", "b is stopping", true, func(f *Snapshot) { f.Mesh.Nodes[1].Draining = true }},
		{"nodes", "b is not ready: no leader", true, func(f *Snapshot) { f.Diagnostics.Nodes[1].NotReady = "no leader" }},
		{"modules", "b is not serving module shop yet", true, func(f *Snapshot) { delete(f.Workspaces[0].Sessions, "b") }},
		{"modules", "a cannot import module shop: OSError: no (shop.py, line 2)", true, func(f *Snapshot) { f.Mesh.Nodes[0].Modules[0].Error = new("OSError: no\n (shop.py, line 2)") }},
		{"modules", "b does not have deployment etl", true, func(f *Snapshot) {
			f.Workspaces[0].Deployments = map[string]apitype.Deployment{"etl": {Nodes: map[string]string{"a": "", "b": "it is importing the modules"}}}
		}},
		{"drains", "'coflux nodes back b'", false, func(f *Snapshot) { f.Mesh.Drains = map[string]apitype.Drain{"b": {}} }},
		{"drains", "'coflux resume'", false, func(f *Snapshot) { f.Mesh.Paused = true }},
		{"network", "b at 10.0.0.2:7946 is wrong; fix it", false, fault("UDP")},
		{"clocks", "is wrong", false, fault("clock")},
		{"timezones", "is wrong", false, fault("time zones")},
		{"disks", "the disk of b is full", false, func(f *Snapshot) { f.Mesh.Nodes[1].DiskFull = true }},
		{"disks", "worker w is full", false, func(f *Snapshot) { f.Diagnostics.FullWorkers = []apitype.FullWorker{{Text: "worker w is full"}} }},
		{"disks", "has only 10.0GiB", false, func(f *Snapshot) { f.Mesh.Nodes[1].Machine.DiskUsed = 990 << 30 }},
		{"versions", "0.1.0 on b; 0.2.0 on a", false, func(f *Snapshot) { f.Mesh.Nodes[1].Version = "0.1.0" }},
		{"certificates", "of a expires", false, func(f *Snapshot) { f.Diagnostics.Nodes[0].CertificateExpires = now.Add(day).UnixMilli() }},
		{"certificates", "of a expired", false, func(f *Snapshot) { f.Diagnostics.Nodes[0].CertificateExpires = now.Add(-day).UnixMilli() }},
		{"runs", "'coflux why R1 -w prod'", false, func(f *Snapshot) { f.Diagnostics.Stuck = []apitype.StuckRun{{Workspace: "prod", RunID: "R1"}} }},
		{"triggers", "trigger t is failing: refused", false, func(f *Snapshot) { f.Workspaces[0].Triggers = map[string]apitype.Trigger{"t": {Trouble: "refused"}} }},
		{"quotas", "coflux events delete --key 'a b' -w prod", false, func(f *Snapshot) {
			f.Diagnostics.Quotas = []apitype.Quota{{Workspace: "prod", Kind: "events", Used: 10, Limit: 10, Remedy: "coflux events delete --key 'a b' -w prod"}}
		}},
		{"tokens", "versions 1, 2 of deployment shop in workspace prod: a.sh contains token T1", false, func(f *Snapshot) {
			f.Diagnostics.DeployedTokens = []apitype.DeployedToken{{Workspace: "prod", Deployment: "shop", Versions: []int{1, 2}, File: "a.sh", Kind: "api", TokenID: "T1"}}
		}},
		{"disks", "less history does not help right now: node c is offline", false, func(f *Snapshot) {
			f.Mesh.Nodes[1].DiskFull, f.Diagnostics.Nodes[0].Collection = true, &apitype.Collection{Delay: "node c is offline"}
		}},
		{"disks", "'coflux runs delete R1 R2 -w prod'", false, func(f *Snapshot) {
			f.Diagnostics.Nodes[0].Collection = &apitype.Collection{LostFiles: []apitype.LostArchiveFile{{Workspace: "prod", Runs: 2, RunIDs: []string{"R1", "R2"}}}}
		}},
		{"disks", "a value of state s cannot be scanned", false, func(f *Snapshot) {
			f.Diagnostics.Nodes[0].Collection = &apitype.Collection{Unscanned: []apitype.UnscannedHolder{{Text: "a value of state s cannot be scanned"}}}
		}},
		{"", "", false, func(f *Snapshot) { // a node that is not ready
			f.Diagnostics.Quotas = nil
			f.Diagnostics.DeployedTokens = nil
		}},
		{"backups", "the last backup was saved", false, func(f *Snapshot) { f.Diagnostics.Nodes[1].LastBackup = now.Add(-8 * day).UnixMilli() }},
		{"backups", "no node has a record", false, func(f *Snapshot) { f.Diagnostics.Nodes[1].LastBackup = 0 }},
	} {
		f := healthySnapshot()
		c.mutate(&f)
		report := Check(f, Options{MaxBackupAge: 7 * day})
		var failed, messages []string
		for _, r := range report.Checks {
			for _, finding := range r.Findings {
				failed, messages = append(failed, r.Name), append(messages, finding.Problem+"; "+finding.Remedy)
			}
		}
		if strings.Join(failed, ",") != c.check || !strings.Contains(strings.Join(messages, "\n"), c.want) {
			t.Errorf("checks %v reported %q, want %q from %q", failed, messages, c.want, c.check)
		}
		if report.Healthy != (c.check == "") || (report.RestartBlocker() != "") != c.blocksUpgrade {
			t.Errorf("%q: Healthy = %t, RestartBlocker() = %q", c.want, report.Healthy, report.RestartBlocker())
		}
		if !Check(f, Options{Skip: []string{c.check}, MaxBackupAge: 7 * day}).Healthy {
			t.Errorf("%q: the mesh is not healthy although the check is skipped", c.want)
		}
	}
}

func TestUnreportedNodesAreListed(t *testing.T) {
	t.Parallel()
	f := healthySnapshot()
	f.Diagnostics.Nodes[0].Error = "timed out"
	report := Check(f, Options{MaxBackupAge: 7 * day})
	var got []string
	for _, r := range report.Checks {
		for _, name := range r.Unreported {
			got = append(got, r.Name+" of "+name)
		}
	}
	if strings.Join(got, ", ") != "certificates of a, backups of a" || !report.Healthy {
		t.Errorf("unreported: %q, Healthy = %t", got, report.Healthy)
	}
}

func TestNotesDoNotFailChecks(t *testing.T) {
	t.Parallel()
	for want, mutate := range map[string]func(*Snapshot){
		"'coflux runs cancel R1 -w prod'": func(f *Snapshot) {
			f.Diagnostics.Suspects = []apitype.SuspectCall{{Workspace: "prod", RunID: "R1", StepID: "R1:2", Nodes: []string{"a", "b"}}}
		},
		"'coflux runs cancel R2 -w prod'": func(f *Snapshot) {
			f.Diagnostics.Stalled = []apitype.StalledSchedule{{Workspace: "prod", Name: "nightly", RunID: "R2"}}
		},
		"showing 20 of 450 schedules that cannot start; see 'coflux schedules -w prod'": func(f *Snapshot) {
			f.Diagnostics.Truncated = []apitype.TruncatedList{{List: "blocked", Workspace: "prod", Shown: 20, Total: 450}}
		},
		"the mesh uses 90%; remove the calendars": func(f *Snapshot) {
			f.Diagnostics.Quotas = []apitype.Quota{
				{Kind: "calendars", Used: 9, Limit: 10, Text: "uses 90%", Remedy: "remove the calendars"},
			}
		},
		"node c is offline":          func(f *Snapshot) { f.Diagnostics.Nodes[0].Collection = &apitype.Collection{Delay: "node c is offline"} },
		"has no limit":               func(f *Snapshot) { f.Diagnostics.KeepDiskUnset = true },
		"finished runs may keep":     func(f *Snapshot) { f.Diagnostics.KeepDisk = 1 << 50 },
		"the disk of b will be full": func(f *Snapshot) { f.Mesh.Nodes[1].DiskForecast = &apitype.DiskForecast{Text: "will be full"} },
		"its only node; if you need high availability": func(f *Snapshot) {
			f.Mesh.Nodes, f.Mesh.Survives, f.Mesh.Standing = f.Mesh.Nodes[1:], 0, "does not survive the loss of its only node; start two more"
		},
	} {
		f := healthySnapshot()
		mutate(&f)
		report := Check(f, Options{MaxBackupAge: 7 * day})
		var notes []Finding
		for _, r := range report.Checks {
			notes = append(notes, r.Notes...)
		}
		if !report.Healthy || len(notes) != 1 || !strings.Contains(notes[0].Problem+"; "+notes[0].Remedy, want) {
			t.Errorf("Healthy = %t, notes = %+v, want %q", report.Healthy, notes, want)
		}
	}
}

func TestFullDisksAreNotReportedAsOfflineVoters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		voters         string // # has a full disk, ! is offline
		quorum         bool
		want, unwanted string
	}{
		{"###", false, "free disk space on a, b, c", "offline"},
		{"###", true, "free disk space on a, b, c", "offline"},
		{"#", false, "free disk space on a", "recover"},
		{"..#", true, "free disk space on c", "offline"},
		{".#!", false, "free disk space on b", "recover"},
		{"#!!", false, "recover", "a is offline"},
	} {
		f := healthySnapshot()
		f.Mesh = apitype.Nodes{Quorum: c.quorum}
		for i, symbol := range c.voters {
			n := apitype.Node{Name: "abc"[i : i+1], Role: "voter", State: "alive", Slots: new(1)}
			switch symbol {
			case '#':
				n.DiskFull, n.SilentSince = true, new(int64(1))
			case '!':
				n.State, n.Slots = "gone", nil
			}
			f.Mesh.Nodes = append(f.Mesh.Nodes, n)
		}
		if got := fmt.Sprint(Check(f, Options{})); !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("%s: want %q and not %q in %s", c.voters, c.want, c.unwanted, got)
		}
	}
}

func TestOnlyTemporaryMeshNeedsNoBackup(t *testing.T) {
	t.Parallel()
	f := healthySnapshot()
	f.Diagnostics.Nodes[1].LastBackup = 0
	for i, want := range []bool{false, true} {
		f.Diagnostics.Nodes[i].Temporary = true
		if got := Check(f, Options{MaxBackupAge: 7 * day}).Healthy; got != want {
			t.Errorf("with %d of 2 temporary nodes, healthy = %v", i+1, got)
		}
	}
}
