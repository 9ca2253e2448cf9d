package celery

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// importGracePeriod is how long after a deploy a node may still serve only an earlier version, in
// milliseconds. Without it, no node would reply between the commit and the first declaration.
const importGracePeriod = 60 * 1000

// workers returns the sessions that serve the application, by name.
func (q Query) workers(v *state.View, workspace string, now int64) (workers []CeleryWorker) {
	var app application
	if q.Subject == Registered || q.Subject == Queues || q.Subject == Queued {
		app = q.application(v, workspace)
	}
	isPaused := v.Paused() || v.Workspace(workspace).State != state.WorkspaceActive
	standby := query.StandbyWorkers(v, state.Class{Workspace: workspace, Module: query.CeleryModule, Target: query.CeleryCancelled, Type: state.TypeWorkflow,
		Code: v.CodeForModule(workspace, query.CeleryModule)})
	for s := range v.SessionsByWorkspace(workspace) {
		if i := slices.IndexFunc(standby, func(worker *state.Session) bool { return worker.ID == s.ID }); i >= 0 {
			s = standby[i]
		}
		if s.State == state.SessionLost || s.UnresponsiveSince != 0 || !servesApplication(v, s, now) {
			continue
		}
		worker := CeleryWorker{Name: s.NodeName, Slots: s.Slots, StartedAt: s.OpenedAt}
		if q.Subject == Registered {
			worker.Workflows = app.tasksOf(s)
		} else if s.State == state.SessionOpen && !isPaused {
			worker.Queues = app.queuesOf(s)
		}
		workers = append(workers, worker)
	}
	slices.SortStableFunc(workers, func(a, b CeleryWorker) int { return strings.Compare(a.Name, b.Name) })
	return workers
}

// servesApplication looks for the one workflow that every application has.
func servesApplication(v *state.View, s *state.Session, now int64) bool {
	code, isNew := "", false
	if d := v.DeploymentByModule(s.Workspace, query.CeleryModule); d != nil {
		code, isNew = d.Current().Code, now < d.Current().At+importGracePeriod
	}
	return slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
		return t.Module == query.CeleryModule && t.Name == query.CeleryCancelled && (t.Code == code || isNew)
	})
}

type application struct {
	tasks  map[string]bool       // by workflow
	queues map[string]state.Tags // the tags that each one requires
}

// application combines the registered application with the caller's queues. The caller's tags take
// precedence, as they do for the tasks that it sends.
func (q Query) application(v *state.View, workspace string) application {
	app := application{map[string]bool{}, map[string]state.Tags{}}
	names := slices.Clone(q.Queues)
	for w := range v.Workflows(workspace) {
		if w.IsCeleryTask() {
			app.tasks[w.Module+"/"+w.Name] = true
		}
		if w.CeleryQueue != "" && len(q.QueueTags) == 0 {
			app.queues[w.CeleryQueue] = w.Options.Requires
		}
	}
	if w := v.Workflow(workspace, query.CeleryModule, query.CeleryCancelled); w != nil {
		var definition struct{ CeleryQueues map[string]*int }
		_ = json.Unmarshal(w.Definition, &definition) // the API has validated it
		names = slices.AppendSeq(names, maps.Keys(definition.CeleryQueues))
	}
	for _, name := range names {
		if app.queues[name] == nil {
			app.queues[name] = q.QueueTags[name]
		}
	}
	return app
}

func (a application) tasksOf(s *state.Session) (workflows []string) {
	for _, t := range s.Targets {
		if name := t.Module + "/" + t.Name; a.tasks[name] {
			workflows = append(workflows, name)
		}
	}
	slices.Sort(workflows)
	return slices.Compact(workflows)
}

func (a application) queuesOf(s *state.Session) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.queues)), func(name string) bool {
		return !query.Fits(s, state.ParseRequires(a.queues[name].Canonical()))
	})
}
