package backfills_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/backfills"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// pipeline is a rig whose agent runs this program against a simulated warehouse:
//
//	nightly_orders (01:00) -> orders(day) -> extract_orders(day), load_orders(day, rows)
//	nightly_costs (03:00)  -> costs(day)  -> extract_costs(day), load_costs(day, rows)
//	marts(day), after both -> build(day), which reads the warehouse
//	report(day)            -> total(d) for three days -> orders(d), costs(d); then publish(day, totals)
//
// The extracts, the loads and total are cached. Days are numbered from 1.
type pipeline struct {
	*rig.Rig
	shape     pipelineShape
	random    *rand.Rand
	workspace string
	session   string
	sessions  int
	today     int
	// sources has the current data of the outside world, by source and day.
	sources map[string]string
	// warehouse has what the tasks have written, by table and day.
	warehouse map[string]string
	// versions has the version of each task's code.
	versions map[string]int
	// failing has the calls that fail, by target and day. Those of a load or build fail after their effect.
	failing map[string]bool
	// failureRate and crashRate are the chances that any task fails, and that the leader dies in a batch.
	failureRate, crashRate float64
	hasLostCache           bool
	// executed counts the bodies that have returned or failed, by target and day.
	executed map[string]int
	// succeeded has the inputs of the latest run of each workflow and day, or "" if it has failed.
	succeeded map[string]string
}

// pipelineShape varies the program.
type pipelineShape struct {
	cachesDays, cachesMarts, isDurable bool
	// reportsExtracts makes total call the extracts instead of the workflows.
	reportsExtracts bool
	// loadsAreWorkflows makes the loads cached workflows instead of tasks.
	loadsAreWorkflows bool
	// martsCallsSources makes marts call the workflows that it follows. sharesNightly shows all results on the desk.
	martsCallsSources, sharesNightly bool
}

var pipelineSources = []string{"orders", "costs"}

// pipelineCode lists the tasks whose code each target refers to.
var pipelineCode = map[string][]string{
	"nightly_orders": {"load_orders"}, "orders": {"load_orders"}, "load_orders": {"load_orders"},
	"nightly_costs": {"load_costs"}, "costs": {"load_costs"}, "load_costs": {"load_costs"},
	"marts": {"build"}, "report": {"publish", "load_orders", "load_costs"}, "total": {"load_orders", "load_costs"},
}

var pipelineWorkflows = []string{"nightly_orders", "nightly_costs", "orders", "costs", "marts", "report"}

var pipelineTasks = []string{
	"extract_orders", "extract_costs", "load_orders", "load_costs", "build", "total", "publish",
}

var pipelineStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newPipeline(t *testing.T, shape pipelineShape, seed uint64) *pipeline {
	p := &pipeline{
		Rig:       rig.New(t),
		shape:     shape,
		random:    rand.New(rand.NewPCG(seed, 149)),
		sources:   map[string]string{},
		warehouse: map[string]string{},
		versions:  map[string]int{},
		failing:   map[string]bool{},
		executed:  map[string]int{},
		succeeded: map[string]string{},
	}
	p.Now = pipelineStart.UnixMilli()
	p.workspace = p.Workspace()
	p.OK(membership.RaiseSchemaNow())
	p.restartAgent()
	return p
}

func dayKey(name string, day int) string { return name + " " + strconv.Itoa(day) }

func dayValue(day int) state.Value {
	return rig.TextValue(pipelineStart.AddDate(0, 0, day-1).Format(time.DateOnly))
}

func textOf(v *state.Value) (text string) {
	_ = json.Unmarshal(v.Data, &text) // null is ""
	return text
}

func (p *pipeline) isTask(target string) bool {
	isWorkflow := p.shape.loadsAreWorkflows && strings.HasPrefix(target, "load_")
	return slices.Contains(pipelineTasks, target) && !isWorkflow
}

func (p *pipeline) codeOf(target string) (code string) {
	for _, task := range pipelineCode[target] {
		if target != "report" || task == "publish" || !p.shape.reportsExtracts {
			code += strconv.Itoa(p.versions[task])
		}
	}
	if target == "total" && p.shape.reportsExtracts {
		code = ""
	}
	return "v" + code
}

func (p *pipeline) cacheOf(target string) *state.Cache {
	isCached := target == "total" || strings.HasPrefix(target, "extract_") || strings.HasPrefix(target, "load_") ||
		(p.shape.cachesDays && slices.Contains(pipelineSources, target)) || (p.shape.cachesMarts && target == "marts")
	if !isCached {
		return nil
	}
	return &state.Cache{All: true, Version: "+" + p.codeOf(target)}
}

// restartAgent loses the session, and opens another with the current code.
func (p *pipeline) restartAgent() {
	if p.session != "" {
		p.OK(&sessions.LoseSession{Session: p.session, Reason: "killed"})
		delete(p.Soft.Sessions, p.session)
	}
	p.sessions++
	p.session = "S" + strconv.Itoa(p.sessions)
	open := &sessions.OpenSession{
		Session:   p.session,
		Project:   "p",
		Workspace: "w",
		Node:      "n",
		NodeName:  "n",
		Boot:      fmt.Sprintf("%05d", p.sessions),
		Slots:     200, Schema: state.Supported.MaxSchema(),
	}
	manifest := core.ModuleManifest{Module: "m"}
	for _, name := range slices.Concat(pipelineTasks, pipelineWorkflows) {
		if p.isTask(name) {
			open.Targets = append(open.Targets, state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeTask})
			continue
		}
		definition := p.definitionOf(name)
		manifest.Workflows = append(manifest.Workflows, definition)
		target := state.DeclaredTarget{Module: "m", Name: name, Type: state.TypeWorkflow, CodeHash: p.codeOf(name)}
		open.Targets = append(open.Targets, target)
	}
	p.OK(open)
	p.OK(&deployments.RegisterManifests{Workspace: p.workspace, Modules: []core.ModuleManifest{manifest}})
	serves := map[state.Class]bool{}
	for _, target := range open.Targets {
		serves[target.Class(p.workspace)] = true
	}
	p.Soft.Sessions[p.session] = query.SoftSession{Serves: serves}
}

func (p *pipeline) definitionOf(name string) core.WorkflowDefinition {
	parameters := `{"name":"day"}`
	w := core.WorkflowDefinition{Name: name, Options: state.Options{Cache: p.cacheOf(name), Durable: p.shape.isDurable}}
	switch name {
	case "nightly_orders":
		parameters = ""
		w.Schedule = &state.Plan{Cron: "0 1 * * *"}
	case "nightly_costs":
		parameters = ""
		w.Schedule = &state.Plan{Cron: "0 3 * * *"}
	case "load_orders", "load_costs":
		parameters += `,{"name":"rows"}`
	case "marts":
		w.Trigger = &state.Source{Kind: state.SourceFinished, What: []string{"m/orders", "m/costs"}, All: true}
	}
	share := ""
	if p.shape.sharesNightly {
		share = `"managers:latest"`
	}
	w.Definition = fmt.Appendf(
		nil,
		`{"parameters":[%s],"instruction":%q,"share":[%s]}`,
		parameters,
		p.codeOf(name),
		share,
	)
	return w
}

// commit decides a request. The leader may die before or after the commit, and the request is then sent again.
func (p *pipeline) commit(request core.Request) core.Reply {
	p.Now += 3
	if p.random.Float64() >= p.crashRate {
		return p.Step(request)[0]
	}
	if p.random.IntN(2) == 0 {
		p.Step(request)
	} else {
		input := core.Input{Now: p.Now, Random: p.IDs, Soft: p.Soft, Requests: []core.Request{request}}
		scheduler.Step(p.Store.Scratch(), input)
	}
	var snapshot bytes.Buffer
	if _, err := p.Store.Freeze().WriteTo(&snapshot); err != nil {
		p.Fatal(err)
	}
	p.Store = state.New()
	if err := p.Store.Restore(&snapshot); err != nil {
		p.Fatal(err)
	}
	p.Last = core.Output{}
	return p.Step(request)[0]
}

// settle runs the agent until nothing is left to do.
func (p *pipeline) settle() {
	for idle := 0; idle < 2; idle++ {
		p.Now += 3
		p.Drain()
		assigned := slices.Collect(p.Store.View().Assigned(p.session))
		p.random.Shuffle(len(assigned), swapper(assigned))
		for _, e := range assigned {
			if p.Execution(e.ID().String()).Result == nil && p.advance(e) {
				idle = -1
			}
		}
	}
	for e := range p.Store.View().AllUnfinished() {
		p.Fatalf("%s of %s is stuck", e.ID(), e.Target)
	}
}

func swapper[T any](list []T) func(i, j int) {
	return func(i, j int) { list[i], list[j] = list[j], list[i] }
}

// body is one pass through the function of an execution. A call that has no outcome yet ends the pass.
type body struct {
	*pipeline
	execution        *state.Execution
	day              int
	calls            int64
	isBlocked, isNew bool
	hasFailed        bool
}

// advance runs the function of an execution as far as it can, and reports whether anything has changed.
func (p *pipeline) advance(e *state.Execution) bool {
	v := p.Store.View()
	b := &body{pipeline: p, execution: e}
	arguments := v.Step(e.ID().StepID()).Arguments
	date := time.UnixMilli(v.Run(e.Run).ScheduledAt).UTC()
	if len(arguments) > 0 {
		date, _ = time.Parse(time.DateOnly, textOf(&arguments[0]))
	} else if !v.Schedule(p.workspace, "m/"+e.Target).ReadsTime {
		p.commit(&schedules.ReadTime{Session: p.session, Execution: e.ID().String()})
	}
	b.day = int(date.Sub(pipelineStart).Hours())/24 + 1
	result, inputs := b.run(arguments)
	if b.isBlocked {
		return b.isNew
	}
	key := dayKey(e.Target, b.day)
	p.executed[key]++
	b.hasFailed = b.hasFailed || p.failing[key] || p.random.Float64() < p.failureRate
	report := rig.ReportValue(p.session, e.ID().String(), strconv.Quote(result))
	p.succeeded[key] = p.codeOf(e.Target) + inputs
	if e.Target == "marts" && p.hasFailedSource(b.day) {
		p.succeeded[key] = "" // it may have read half of a load
	}
	if b.hasFailed {
		report = rig.Failed(p.session, e.ID().String(), state.ResultError)
		p.succeeded[key] = ""
	}
	report.Inputs = &state.CacheInputs{}
	if reply := p.commit(report); reply.Err != nil {
		p.Fatal(reply.Err)
	}
	return true
}

func (p *pipeline) hasFailedSource(day int) bool {
	return slices.ContainsFunc(
		pipelineSources,
		func(source string) bool { return p.succeeded[dayKey(source, day)] == "" },
	)
}

// run returns the result of the function, and a description of the data that it has processed.
func (b *body) run(arguments []state.Value) (result, inputs string) {
	kind, source, _ := strings.Cut(b.execution.Target, "_")
	switch kind {
	case "nightly":
		result = b.call(source, b.day)
		return result, ""
	case "orders", "costs":
		rows := b.call("extract_"+kind, b.day)
		loaded := b.call("load_"+kind, b.day, rows)
		if b.shape.reportsExtracts {
			return "", loaded // the load returns nothing that shows its data
		}
		return loaded, loaded
	case "extract":
		return b.sources[dayKey(source, b.day)], ""
	case "load":
		b.warehouse[dayKey(source, b.day)] = textOf(&arguments[1]) + strconv.Itoa(b.versions["load_"+source])
		return b.warehouse[dayKey(source, b.day)], ""
	case "marts":
		if b.shape.martsCallsSources {
			b.call("orders", b.day)
			b.call("costs", b.day)
		}
		return "", b.call("build", b.day)
	case "build":
		result = b.warehouse[dayKey("orders", b.day)] + b.warehouse[dayKey("costs", b.day)]
		b.warehouse[dayKey("marts", b.day)] = result + strconv.Itoa(b.versions["build"])
		return result, ""
	case "total":
		for _, source := range pipelineSources {
			if b.shape.reportsExtracts {
				source = "extract_" + source
			}
			result += b.call(source, b.day)
		}
		return result, ""
	case "report":
		for day := b.day - 2; day <= b.day; day++ {
			inputs += b.call("total", day)
		}
		return b.call("publish", b.day, inputs), inputs
	}
	b.warehouse[dayKey("report", b.day)] = textOf(&arguments[1]) + strconv.Itoa(b.versions["publish"])
	return "", ""
}

func (b *body) call(target string, day int, more ...string) string {
	if b.isBlocked || b.hasFailed {
		return ""
	}
	b.calls++
	parent := b.execution.ID()
	v := b.Store.View()
	if v.StepByCause(parent, b.calls) == nil && v.Hit(parent, b.calls) == nil {
		call := &calls.SubmitStep{
			Session: b.session, Parent: parent.String(), Number: b.calls, Module: "m", Target: target,
			Type: state.TypeWorkflow, Arguments: []state.Value{dayValue(day)},
		}
		if b.isTask(target) {
			call.Type = state.TypeTask
			call.Cache = b.cacheOf(target)
		}
		for _, text := range more {
			call.Arguments = append(call.Arguments, rig.TextValue(text))
		}
		if reply := b.commit(call); reply.Err != nil {
			b.Fatal(reply.Err)
		}
		b.isNew = true
		v = b.Store.View()
	}
	var id state.ExecutionID
	if step := v.StepByCause(parent, b.calls); step != nil {
		id = state.ExecutionID{Run: step.Run, Step: step.Number, Attempt: 1}
	} else {
		id, _ = state.ParseExecutionID(v.Hit(parent, b.calls).Execution)
	}
	result := query.Outcome(v, id)
	b.isBlocked = result == nil
	if b.isBlocked || result.Type != state.ResultValue {
		b.hasFailed = !b.isBlocked
		return ""
	}
	return textOf(result.Value)
}

// nextDay passes a day. During an outage, both schedules miss their time.
func (p *pipeline) nextDay(isOutage bool) {
	p.today++
	start := pipelineStart.AddDate(0, 0, p.today-1)
	for i, source := range pipelineSources {
		p.sources[dayKey(source, p.today)] = "A"
		if !isOutage {
			p.Now = start.Add(time.Duration(1+2*i) * time.Hour).UnixMilli()
			p.settle()
		}
	}
	p.Now = start.Add(12 * time.Hour).UnixMilli()
	p.settle()
}

// submit runs a workflow for a day, by hand or as a backfill.
func (p *pipeline) submit(workflow string, day int, refresh *state.Refresh, asBackfill bool) {
	arguments := []state.Value{dayValue(day)}
	var request core.Request = &core.SubmitRun{
		RequestID: rig.ULIDAt(p.Now), Workspace: p.workspace, Module: "m", Target: workflow,
		Arguments: arguments, Refresh: refresh,
	}
	if asBackfill {
		each := &state.Backfill{Name: "day", Values: []string{string(arguments[0].Data)}, AtMost: 1}
		request = p.backfillRequest(state.Plan{Target: workflow, Arguments: arguments, Each: each, Refresh: refresh})
	}
	if reply := p.commit(request); reply.Err != nil {
		p.Fatal(reply.Err)
	}
	p.settle()
}

func (p *pipeline) backfillRequest(plan state.Plan) core.Request {
	plan.Module = "m"
	return &schedules.PutSchedule{
		RequestID: rig.ULIDAt(p.Now), Workspace: p.workspace, Name: fmt.Sprint("b", p.Now), Create: true, Plan: plan,
	}
}

// restate changes the data of a day, and refreshes its extract.
func (p *pipeline) restate(source string, day int, data string) {
	p.sources[dayKey(source, day)] = data
	p.submit(source, day, &state.Refresh{Tasks: []string{"extract_" + source}}, p.random.IntN(2) == 0)
}

func (p *pipeline) deploy(task string, version int) {
	p.versions[task] = version
	p.restartAgent()
}

// deleteRuns removes all runs, and their cached results, as retention does.
func (p *pipeline) deleteRuns() {
	var runs []string
	for run := range p.Store.View().RunsByWorkspace(p.workspace, 0, "") {
		runs = append(runs, run.ID)
	}
	p.delete(runs)
	for _, request := range periods.FindExpired(p.Store.View()) {
		p.OK(request)
	}
}

func (p *pipeline) delete(runs []string) {
	p.Now += 60 * rig.Minute
	p.hasLostCache = true
	pack := fmt.Sprint("P", p.Now)
	p.OK(p.PackRequest(pack, runs...))
	p.OK(&packs.DeletePackedRuns{Pack: pack, Runs: runs})
	p.Drain()
}

func (p *pipeline) plan(workflow string, hasRange bool) *backfills.Plan {
	selection := backfills.Selection{Workspace: p.workspace, Workflow: "m/" + workflow, Outdated: true, Now: p.Now}
	if hasRange {
		selection.InRange = func(periods.Entry) bool { return true }
	}
	v := p.Store.View()
	return backfills.NewPlan(v, schedules.NewBoard(v, p.workspace), selection)
}

// backfillOutdated is 'coflux backfill WORKFLOW --outdated' with a range.
func (p *pipeline) backfillOutdated(workflow string) {
	plan := p.plan(workflow, true)
	if len(plan.Items) == 0 {
		return
	}
	request := p.backfillRequest(state.Plan{Target: workflow, Each: plan.Backfill(1 + p.random.IntN(4))})
	if reply := p.commit(request); reply.Err != nil {
		p.Fatal(reply.Err)
	}
	p.settle()
}

// statuses returns the periods of a workflow that are not done, as in "2026-01-02 outdated by refresh".
func (p *pipeline) statuses(workflow string) string {
	var lines []string
	for _, entry := range schedules.NewBoard(p.Store.View(), p.workspace).Entries("m", workflow) {
		kinds := map[string]bool{}
		for _, cause := range entry.Causes {
			kinds[string(cause.Kind)] = true
		}
		line := periods.PlaceOf(entry.Period).Label + " " + string(entry.Status)
		if entry.Status == periods.Outdated {
			line += " by " + strings.Join(slices.Sorted(maps.Keys(kinds)), "+")
		}
		if entry.Status != periods.Done {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, ", ")
}

func (p *pipeline) wantStatuses(workflow, want string) {
	p.Helper()
	if got := p.statuses(workflow); got != want {
		p.Errorf("%s has %q, want %q", workflow, got, want)
	}
}
