package year

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// waitDays is the number of working days for which a run waits on each version.
const waitDays = 30

// team simulates the users and agents of a mesh.
type team struct {
	*mesh
	scale
	workspace, webhook string
	nodes              [3]string           // their sessions
	declared           map[string][]string // the code of each session
	finished           map[string]int      // by target
	questions, unpaid  []string            // until the next working day
	syncs              int
}

var secret = []byte("a sealed secret")

func newTeam(m *mesh, s scale) *team {
	t := &team{mesh: m, scale: s, declared: map[string][]string{}, finished: map[string]int{}}
	t.workspace = t.ok(membership.RaiseSchemaNow(),
		&workspaces.CreateWorkspace{Project: "default", Name: "default"}).IDs().WorkspaceID
	t.deploy(t.workspace)
	for i := range t.nodes {
		t.startNode(i)
	}
	added := t.ok(
		&settings.PutSetting{Name: state.SettingKeepDisk, Value: 1 << 40},
		&settings.PutSetting{Name: state.SettingKeepValues, Value: 30 * day},
		&alerts.PutAlert{Name: "on-call", To: secret, After: hour, Remind: day, On: []string{alerts.AlertFailed, alerts.AlertTaskFailed,
			alerts.AlertRecovered, alerts.AlertQuestion, alerts.AlertNode, alerts.AlertQuota, alerts.AlertPool}},
		&triggers.AddWebhook{Workspace: t.workspace, Name: "orders", Sealed: secret, Terms: state.WebhookConfig{Module: module, Target: "hook", PerMinute: 6000, MaxSize: 1 << 20}},
	)
	t.webhook = core.Reply{Response: added}.As[triggers.WebhookResponse]().Response.Webhook
	return t
}

// workingDay simulates the nth day on which the team is active.
func (t *team) workingDay(n int) {
	midnight := start + int64(n)*t.interval
	t.passUntil(midnight + 8*hour)
	t.answer()
	for i := range int64(3) {
		t.passUntil(midnight + (9+3*i)*hour)
		t.ok(&deployments.ChangeEnv{Workspace: t.workspace, Set: []state.EnvVar{{Name: "RELEASE", Value: t.newID()}}})
		t.deploy(t.workspace)
		t.ok(t.submission(t.workspace, "trial"))
		t.work()
	}
	t.submitJobs()
	t.usePool()
	t.previewBranch()
	if (midnight-start)%(7*day) < t.interval {
		t.loseNode(n % len(t.nodes))
	}
	t.passUntil(midnight + 23*hour)
	t.deliverAlerts()
}

func (t *team) deploy(workspace string) {
	request := &deployments.Deploy{RequestID: t.newID(), Workspace: workspace, Name: module, BlobKey: t.newHash(), Size: 1 << 20, Imports: []string{module},
		Modules: []core.ModuleManifest{{Module: module}}}
	if d := t.store.View().Deployment(workspace, module); d != nil {
		request.Expects = d.Current().Number
	}
	environment := map[string][]string{}
	for i := range 100 {
		release := (request.Expects + i) / 100 // each deploy upgrades one package
		environment["blobs"] = append(environment["blobs"], fmt.Sprintf("%032x%032x", i, release))
		environment["wheels"] = append(environment["wheels"], fmt.Sprintf("package_%d-1.%03d.0-cp312-cp312-manylinux2014_x86_64.whl", i, release))
	}
	request.Environment, _ = json.Marshal(environment)
	for _, name := range workflows {
		w := core.WorkflowDefinition{Name: name, Definition: []byte(`{"parameters":[]}`), Options: state.Options{Durable: name != "celery_task"}}
		if name == "celery_task" {
			w.CeleryQueue = "celery"
		}
		switch name {
		case "nightly":
			w.Schedule = &state.Plan{Module: module, Target: name, Cron: fmt.Sprintf("0 2 * * */%d", t.interval/day)}
		case "import":
			w.Trigger = &state.Source{Kind: state.SourceFunction, What: []string{"new_rows"}, Every: hour, Timeout: minute}
		case "on_failure":
			w.Trigger = &state.Source{Kind: state.SourceFinished, What: []string{module + "/celery_task"}, Failed: true}
		case "train":
			w.Options.Requires = gpu
		}
		request.Modules[0].Workflows = append(request.Modules[0].Workflows, w)
	}
	t.ok(request)
}

func (t *team) submission(workspace, workflow string) *core.SubmitRun {
	return &core.SubmitRun{RequestID: t.newID(), Workspace: workspace, Module: module, Target: workflow}
}

// as returns a request that is made with a token, unless that is "".
func (t *team) as(token string, r core.Request) core.Request {
	if token == "" {
		return r
	}
	return &scheduler.Authenticated{By: core.TokenPrincipal(t.store.View().Token(token)), Request: r}
}

func (t *team) newToken(expiresAt int64) string {
	return t.ask(&auth.CreateToken{Name: "ci", Hash: t.newHash(), Role: core.RoleAdmin,
		Workspaces: []string{query.AllWorkspaces}, ExpiresAt: expiresAt}).TokenID
}

// submitJobs starts runs in every way.
func (t *team) submitJobs() {
	token, one := t.newToken(t.now+hour), state.Value{Data: []byte("1")}
	poll := &triggers.NoteFound{Session: t.nodes[0], Name: module + "/import", Look: t.newID(), Last: true,
		Version: t.store.View().Trigger(t.workspace, module+"/import").Version}
	for range t.jobs {
		order, task := t.submission(t.workspace, "order"), t.submission(t.workspace, "celery_task")
		order.IdempotencyKey, task.Labels = t.newID(), state.Labels{"celery_id": t.newID()}
		hook := &triggers.CallWebhook{RequestID: t.newID(), Webhook: t.webhook, Sealed: secret, Delivery: t.newID(), Module: module, Target: "hook"}
		t.unpaid = append(
			t.unpaid,
			t.ok(t.as(token, order), task, hook, t.submission(t.workspace, "approval"), t.submission(t.workspace, "payment")).
				IDs().
				RunID,
		)
		poll.Found = append(poll.Found, triggers.Found{Argument: one, What: t.newID()})
	}
	variable := "migration_" + t.newID()
	t.ok(poll, &celery.RevokeTasks{Workspace: t.workspace, IDs: []string{t.newID()}},
		&variables.SetVariable{Workspace: t.workspace, Name: variable, Value: one}, &variables.DeleteVariable{Workspace: t.workspace, Name: variable})
	t.work()
}

// answer ends the waits of the last working day. Nothing waits for one of the events.
func (t *team) answer() {
	yes := state.Value{Data: []byte("true")}
	for _, question := range t.questions {
		t.ok(&calls.RespondInput{RequestID: t.newID(), Input: question, Value: yes})
	}
	for _, run := range append(t.unpaid, t.newID()) {
		t.ok(&calls.SendEvent{RequestID: t.newID(), Workspace: t.workspace, Key: "paid:" + run, Value: yes, IdempotencyKey: run})
	}
	t.questions, t.unpaid = nil, nil
}

var gpu = state.Tags{"gpu": {"a100"}}

// usePool runs some jobs, each on a new worker.
func (t *team) usePool() {
	sync := func(r pools.SyncPool) int {
		t.syncs++
		r.Workspace, r.Name, r.Launcher, r.LauncherName, r.Sequence = t.workspace, "gpu", "L", "login", t.syncs
		r.Spec = state.PoolSpec{Driver: "slurm", Provides: gpu, Slots: 1, MaxWorkers: 5, MaxPending: 5, TimeLimit: hour, IdleTimeout: minute}
		return t.ask(&r).Pool.Launch
	}
	for range 4 {
		t.ok(t.submission(t.workspace, "train"))
		sync(pools.SyncPool{Listed: true})
		number := sync(pools.SyncPool{TokenHash: t.newHash()})
		if number == 0 {
			t.Fatal("the pool has launched no worker")
		}
		sync(pools.SyncPool{Submitted: number})
		pool := t.store.View().Pool(t.workspace, "gpu")
		launch := t.store.View().Launch(pool, number)
		session := t.connect(t.workspace, state.WorkerPrefix+t.newID()+"."+launch.WorkerName(), launch.Token, gpu)
		t.work()
		t.ok(&sessions.UpdateSession{Session: session, Draining: true})
		t.disconnect(session)
		sync(pools.SyncPool{Listed: true, Jobs: []pools.PoolJob{{Name: pool.JobPrefix() + strconv.Itoa(number), ID: "1", State: pools.JobExited}}})
	}
}

// previewBranch uses a workspace, a token and a worker for an hour.
func (t *team) previewBranch() {
	token, worker := t.newToken(0), "runner-"+t.newID()
	w := t.ask(&workspaces.CreateWorkspace{Project: "default", Name: "branch/" + t.newID(),
		Base: t.workspace}).WorkspaceID
	t.deploy(w)
	session := t.connect(w, state.WorkerPrefix+t.newID()+"."+worker, token, nil)
	payment := t.ok(&settings.PutSetting{Name: state.ScopedName(state.SettingKeepAge, w, ""), Value: 14 * day},
		&deployments.ChangeEnv{Workspace: w, Set: []state.EnvVar{{Name: "DEBUG", Value: "1"}}}, &auth.SetSecret{Workspace: w, Name: "KEY", Sealed: secret},
		t.as(token, t.submission(w, "order")), t.submission(w, "nightly"), t.submission(w, "trial"), t.submission(w,
			"payment")).IDs().RunID
	t.work()
	t.ok(&calls.SendEvent{RequestID: t.newID(), Workspace: w, Key: "paid:" + payment, Value: state.Value{Data: []byte("1")}})
	t.passUntil(t.now + hour)
	t.disconnect(session)
	t.ok(&workspaces.ArchiveWorkspace{Workspace: w}, &auth.RevokeToken{Token: token})
}

func (t *team) startNode(i int) {
	id := fmt.Sprint("node", i)
	t.ok(&membership.RecordMember{ID: id, Name: id, Schema: state.Supported.MaxSchema()})
	t.nodes[i] = t.connect(t.workspace, id, "", nil)
}

// loseNode stops a node with running executions for two hours.
func (t *team) loseNode(i int) {
	t.ok(t.submission(t.workspace, "hook"), t.submission(t.workspace, "hook"), t.submission(t.workspace, "hook"),
		&sessions.RecordContact{Session: t.nodes[i], Silent: minute})
	t.disconnect(t.nodes[i])
	t.ok(&membership.RecordMember{ID: fmt.Sprint("node", i), Away: true})
	t.passUntil(t.now + 2*hour)
	t.deliverAlerts()
	t.startNode(i)
}

func (t *team) deliverAlerts() {
	t.ok(&alerts.EvaluateAlerts{})
	for n := range t.store.View().Notifications() {
		t.ok(&alerts.SettleNotification{ID: n.ID})
		t.finished["notification"]++
	}
}
