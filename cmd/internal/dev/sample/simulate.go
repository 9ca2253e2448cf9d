package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

const (
	minute = int64(60_000)
	hour   = 60 * minute
	// manualRuns is the number of runs that users start.
	manualRuns = 880
	// outageDuration is how long node lisbon has been unreachable at the end of the sample.
	outageDuration = 5 * time.Hour
)

// simulate generates 18 days of activity.
func (m *mesh) simulate() error {
	users, err := m.setUp()
	if err != nil {
		return err
	}
	if err := m.simulateBank(users); err != nil {
		return err
	}
	m.simulateWebhooks(&users[1])
	start := m.now
	for range manualRuns {
		when, user, f := m.workingTime(start), &users[m.random.IntN(len(users))], m.randomFlow()
		m.at(when, func() error { return m.submit(user, f, state.Options{}) })
	}
	for _, scriptedRun := range []struct {
		ago       time.Duration
		flow      string
		arguments []string
		options   state.Options
	}{
		{50 * time.Hour, "score_leads", nil, state.Options{}},
		{26 * time.Hour, "crawl", []string{`"shop.example"`}, state.Options{}},
		{outageDuration + 10*time.Minute, "train", []string{"40", "0.003"}, state.Options{Lease: query.MaxLease, Requires: state.Tags{"node": {"lisbon"}}}},
		{4 * time.Hour, "embed", []string{`"reviews"`}, state.Options{Durable: true}},
		{3 * time.Hour, "refund", []string{"94711", "129.9"}, state.Options{}},
		{2 * time.Hour, "reorder", []string{`"lamp"`}, state.Options{}},
		{90 * time.Minute, "payroll", []string{`"2026-12"`}, state.Options{}},
		{70 * time.Minute, "export_table", []string{`"orders"`}, state.Options{}},
	} {
		f := findFlow(scriptedRun.flow)
		m.at(m.end-scriptedRun.ago.Milliseconds(), func() error { return m.submit(&users[0], f, scriptedRun.options, scriptedRun.arguments...) })
	}
	m.at(m.end-30*hour, func() error {
		f := findFlow("close_month")
		resp, err := m.request(&users[2], &core.SubmitRun{RequestID: m.id(), Workspace: m.workspace, Module: f.module, Target: f.name, Arguments: m.arguments(f)})
		m.at(m.now+5000, func() error {
			_, err := m.request(&users[1], &runs.Cancel{Workspace: m.workspace, Execution: resp.ExecutionID})
			return err
		})
		return err
	})
	m.at(m.end-outageDuration.Milliseconds(), m.disconnectLisbon)
	m.requestAt(m.end-9*24*hour, &users[1], &schedules.PauseSchedule{Workspace: m.workspace, Name: "sales/forecast"})
	m.at(m.end-8*minute, func() error { // still queued at the end
		f := findFlow("clean_up")
		_, err := m.request(&users[2], &core.SubmitRun{RequestID: m.id(), Workspace: m.workspace, Module: f.module, Target: f.name, Arguments: m.arguments(f), At: m.end + 20*hour})
		return err
	})
	return m.runUntil(m.end)
}

// setUp simulates the first minute of the mesh, creating its users, nodes, workflows and schedules.
func (m *mesh) setUp() (users []core.Principal, err error) {
	created, err := m.request(nil, &workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	if err != nil {
		return nil, err
	}
	m.workspace = created.WorkspaceID
	maxSchema := state.Supported.MaxSchema()
	nodes := []struct {
		id, name  string
		slots     int
		resources state.Amounts
	}{{m.node.NodeID, "rome", 8, nil}, {m.id(), "lisbon", 6, state.Amounts{"gpu": state.AmountUnit}}}
	for _, n := range nodes {
		if _, err := m.request(nil, &membership.RecordMember{ID: n.id, Name: n.name, Version: version.String(), Schema: maxSchema}); err != nil {
			return nil, err
		}
	}
	m.now += minute
	for _, name := range []string{"ann", "joe", "eva", "ci"} {
		hash := sha256.Sum256([]byte("sample " + name))
		token, err := m.request(nil, &auth.CreateToken{Name: name, Hash: hex.EncodeToString(hash[:]), Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}})
		if err != nil {
			return nil, err
		}
		users = append(users, core.TokenPrincipal(m.store.View().Token(token.TokenID)))
	}
	targets, serves := m.targets()
	for _, n := range nodes {
		a := &agent{session: "S" + m.id(), node: n.name, serves: serves}
		m.agents[a.session] = a
		if _, err := m.request(nil, &sessions.OpenSession{Session: a.session, Project: "default", Workspace: "default", Node: n.id, NodeName: n.name, Boot: m.node.Boot,
			Slots: n.slots, Targets: targets, Resources: n.resources, Schema: maxSchema}); err != nil {
			return nil, err
		}
	}
	if err := m.configure(&users[0]); err != nil {
		return nil, err
	}
	return users, m.register(&users[0])
}

// targets returns the targets that both nodes serve.
func (m *mesh) targets() (targets []state.DeclaredTarget, serves map[state.Class]bool) {
	serves = map[state.Class]bool{}
	for _, f := range flows {
		if f.module == bank {
			continue
		}
		targets = append(targets, state.DeclaredTarget{Module: f.module, Name: f.name, Type: state.TypeWorkflow})
		for _, c := range f.calls {
			t := state.DeclaredTarget{Module: f.module, Name: c.task, Type: state.TypeTask}
			if c.gpu {
				t.Resources = state.Amounts{"gpu": state.AmountUnit}
			}
			if !slices.ContainsFunc(targets, func(o state.DeclaredTarget) bool { return o.Module == t.Module && o.Name == t.Name }) {
				targets = append(targets, t)
			}
		}
	}
	for i, t := range targets {
		sum := sha256.Sum256([]byte(t.Module))
		targets[i].Files = hex.EncodeToString(sum[:8])
		serves[t.Class(m.workspace)] = true
	}
	return targets, serves
}

// manifest returns the workflows of a module, with the schedules and triggers that they declare.
func (m *mesh) manifest(module string) (core.ModuleManifest, error) {
	manifest := core.ModuleManifest{Module: module}
	for _, f := range flows {
		if f.module != module {
			continue
		}
		d := apitype.Definition{Instruction: apitype.OrNil(f.doc), Durable: f.durable}
		for _, p := range f.parameters {
			parameter := apitype.Parameter{Name: p.name, Annotation: apitype.OrNil(p.kind), Schema: schemas[p.kind]}
			if f.cron != "" {
				parameter.Default = apitype.OrNil(p.defaultValue())
			}
			d.Parameters = append(d.Parameters, parameter)
		}
		if f.cron != "" {
			schedule := map[string]any{"cron": f.cron}
			if f.zone != "" {
				schedule["timezone"] = f.zone
			}
			d.Schedule, _ = json.Marshal(schedule) // marshaling strings cannot fail
		}
		if source, ok := m.bankTriggers()[f.name]; ok {
			d.Trigger, _ = json.Marshal(source) // a Source is plain data
		}
		w, err := definition.Registration(f.name, d)
		if err != nil {
			return manifest, err
		}
		manifest.Workflows = append(manifest.Workflows, w)
	}
	return manifest, nil
}

// register registers the modules that the nodes serve, and creates the user-defined schedules.
func (m *mesh) register(user *core.Principal) error {
	request := &deployments.RegisterManifests{RequestID: m.id(), Workspace: m.workspace}
	for i, f := range flows {
		if f.module == bank || i > 0 && flows[i-1].module == f.module {
			continue
		}
		manifest, err := m.manifest(f.module)
		if err != nil {
			return err
		}
		request.Modules = append(request.Modules, manifest)
	}
	if _, err := m.request(user, request); err != nil {
		return err
	}
	for _, s := range []struct{ name, flow, cron, zone, calendar string }{{"letters-to-read", "audience", "0 9 * * mon,thu", "Europe/Lisbon", "office"}, {"index-de", "build_search", "45 1 * * *", "", ""}} {
		f := findFlow(s.flow)
		if _, err := m.request(user, &schedules.PutSchedule{RequestID: m.id(), Workspace: m.workspace, Name: s.name, Create: true,
			Plan: state.Plan{Module: f.module, Target: f.name, Arguments: m.arguments(f), Cron: s.cron, Zone: s.zone, Calendar: s.calendar}}); err != nil {
			return err
		}
	}
	return nil
}

var schemas = map[string]json.RawMessage{"int": json.RawMessage(`{"type":"integer"}`), "float": json.RawMessage(`{"type":"number"}`), "str": json.RawMessage(`{"type":"string"}`)}

func findFlow(name string) *flow {
	return &flows[slices.IndexFunc(flows, func(f flow) bool { return f.name == name })]
}

func (m *mesh) arguments(f *flow) (out []state.Value) {
	for _, p := range f.parameters {
		out = append(out, state.Value{Data: []byte(p.sample(m))})
	}
	return out
}

// randomFlow returns a flow chosen at random by weight.
func (m *mesh) randomFlow() *flow {
	total := 0
	for _, f := range flows {
		total += f.weight
	}
	n := m.random.IntN(total)
	for i := range flows {
		if n -= flows[i].weight; n < 0 {
			return &flows[i]
		}
	}
	return &flows[0]
}

// workingTime returns a random time after start, usually during working hours.
func (m *mesh) workingTime(start int64) int64 {
	for {
		at := start + m.random.Int64N(m.end-start-10*minute)
		t := time.UnixMilli(at).UTC()
		workingHours := t.Hour() >= 7 && t.Hour() < 18 && t.Weekday() != time.Sunday && t.Weekday() != time.Saturday
		if workingHours || m.random.IntN(12) == 0 {
			return at
		}
	}
}

// submit starts a run. A few runs are later cancelled.
func (m *mesh) submit(user *core.Principal, f *flow, o state.Options, arguments ...string) error {
	values := m.arguments(f)
	for i, text := range arguments {
		values[i].Data = []byte(text)
	}
	resp, err := m.request(user, &core.SubmitRun{RequestID: m.id(), Workspace: m.workspace, Module: f.module, Target: f.name, Arguments: values, Options: o})
	if err != nil || len(arguments) > 0 || m.random.IntN(45) > 0 {
		return err
	}
	m.at(m.now+m.random.Int64N(30_000), func() error {
		_, err := m.request(user, &runs.Cancel{Workspace: m.workspace, Execution: resp.ExecutionID})
		return err
	})
	return nil
}

// respondLater schedules a user's response to a question.
func (m *mesh) respondLater(input string) {
	tokens := m.store.View().Tokens()
	var users []core.Principal
	for t := range tokens {
		users = append(users, core.TokenPrincipal(t))
	}
	user := users[m.random.IntN(len(users))]
	wait := 4*minute + m.random.Int64N(3*hour)
	if m.end-m.now < 4*hour {
		return // leave recent questions open
	}
	m.at(m.now+wait, func() error {
		id, _ := state.ParseInputID(input)
		if in := m.store.View().Input(id); in == nil || in.Response != nil {
			return nil
		}
		var r core.Request = &calls.RespondInput{RequestID: m.id(), Input: input, Value: state.Value{Data: []byte("true")}}
		switch m.random.IntN(8) {
		case 0:
			r = &calls.DismissInput{RequestID: m.id(), Input: input}
		case 1:
			r = &calls.RespondInput{RequestID: m.id(), Input: input, Value: state.Value{Data: []byte("false")}}
		}
		_, err := m.requestAny(&user, r)
		return err
	})
}

// disconnectLisbon makes node lisbon unreachable. Its executions are abandoned, except for those
// with a long lease.
func (m *mesh) disconnectLisbon() error {
	for _, a := range m.agents {
		if a.node != "lisbon" {
			continue
		}
		a.unreachable, a.unreachableSince = true, m.now
		for _, id := range slices.Sorted(maps.Keys(m.executions)) {
			exec := m.executions[id]
			if exec == nil || exec.agent != a || m.store.View().Execution(exec.id).Lease > 0 {
				continue
			}
			if _, err := m.decide(&sessions.EndLease{Session: a.session, Execution: id, Reason: "no contact with node lisbon for 10 s"}); err != nil {
				return err
			}
		}
		if _, err := m.decide(&sessions.RecordContact{Session: a.session, Silent: 10_000}); err != nil {
			return err
		}
	}
	for member := range m.store.View().Members() {
		if member.Name == "lisbon" {
			_, err := m.request(nil, &membership.RecordMember{ID: member.ID, Away: true})
			return err
		}
	}
	return nil
}
