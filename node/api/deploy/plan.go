package deploy

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/activation"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/settings"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// maxImportedItems limits the modules, functions, parameters and other list items in the description
// of the code. Each is decoded into a struct of up to a kilobyte, however short its JSON is.
const maxImportedItems = 200_000

// PlanDeploy decides a deploy on a copy of the state, and describes the difference.
func PlanDeploy(
	s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.PlanDeployRequest,
) (*apitype.DeployPlan, error) {
	if countListItems(req.Imported) > maxImportedItems {
		const format = "at most %d functions, parameters and other list items: split the project"
		b.Invalid("imported", fmt.Sprintf(format, maxImportedItems))
	}
	q, err := newDeploy(r, b, &req.DeployRequest)
	if err != nil {
		return nil, err
	}
	q.RequestID = ""
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	release, warnings, err := holdCurrentCode(ctx, s, r, snap.View, q.Workspace)
	defer release()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	if err != nil {
		return nil, err
	}
	before := s.Scratch().View()
	plan := &apitype.DeployPlan{}
	q.Modules, plan.CodePlan, err = s.Modules.PlanCode(before, q.Workspace, q.Name, req.Imported, req.ChangeKeys)
	if err != nil {
		return nil, err
	}
	code := state.CodeID(q.Name, q.BlobKey, q.Imports, q.Environment)
	if d := before.Deployment(q.Workspace, q.Name); d != nil && d.Current().Code == code { // even without hashes
		plan.Workflows.Uncompared = nil
		plan.Tasks.Uncompared = nil
		plan.Recomputed = []string{}
	}
	q.PackagesOnly = len(q.Imports) == 0
	q.PauseSchedules = s.PauseSchedules && q.HasSchedules()
	after, questions, err := previewDeploy(s, q)
	if err != nil {
		return nil, err
	}
	plan.Problems = slices.Concat(plan.Problems, alertWarnings(before, q), questions)
	plan.Settings = apitype.OrEmpty(settings.ChangeDocuments(deployments.SettingChanges(before, after, q.Workspace)))
	plan.Warnings = slices.Concat(warnings, plan.Warnings, schedules.DeclaredNotes(q.Modules))
	planAutomation(s, r, before, after, q.Workspace, plan)
	plan.Queued = queuedRuns(before, after, q.Workspace, q.Name)
	plan.WaitingRuns = countWaitingRuns(before, q.Workspace, plan.Workflows)
	plan.Drift = describeDrift(after, after.Deployment(q.Workspace, q.Name))
	plan.Problems = apitype.OrEmpty(plan.Problems)
	plan.Warnings = apitype.OrEmpty(plan.Warnings)
	return plan, nil
}

// countListItems returns the total length of all lists in valid JSON.
func countListItems(data []byte) (count int) {
	d := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		parent, _ := d.StackIndex(d.StackDepth())
		token, err := d.ReadToken()
		if err != nil {
			return count
		}
		if parent == '[' && token.Kind() != ']' {
			count++
		}
	}
}

// holdCurrentCode keeps the current version of each deployment imported until release is called. A
// node that serves the workspace usually has them already.
func holdCurrentCode(
	ctx context.Context, s *base.Service, r *http.Request, v *state.View, workspace string,
) (release func(), warnings []string, err error) {
	var releases []func()
	release = func() {
		for _, f := range releases {
			f()
		}
	}
	for d := range v.Deployments(workspace) {
		if !d.Active() || d.Script {
			continue
		}
		_, _, releaseOne, err := s.Modules.TryCode(ctx, v.Workspace(workspace), codeOf(d, d.Current()))
		switch {
		case err == nil:
			releases = append(releases, releaseOne)
		case ctx.Err() != nil || (base.NeedsForwarding(err) && !base.HasForwardedHeader(r)):
			return release, nil, err
		default:
			warnings = append(warnings, fmt.Sprintf("the plan leaves out the current code of %s: %v", d.Name, err))
		}
	}
	return release, warnings, nil
}

// previewDeploy returns the state after a deploy, and what the deploy would ask about renamed triggers.
func previewDeploy(s *base.Service, q *deployments.Deploy) (after *state.View, questions []string, err error) {
	scratch := s.Scratch()
	if d := scratch.View().Deployment(q.Workspace, q.Name); d != nil {
		q.Expects = d.Current().Number // another deploy may have overtaken the client's import
	}
	now := max(scratch.View().Time(), time.Now().UnixMilli())
	input := core.Input{Now: now, Random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())), Log: s.Logger.Error}
	refusal := scheduler.Preview(scratch, input, q)
	if refusal != nil && refusal.Code == triggers.CodeTriggerRenamed {
		for _, name := range slices.Sorted(maps.Keys(refusal.Details)) {
			const format = "trigger %s may be %s under a new name. The deploy needs --carry-over or --carry-over=false"
			questions = append(questions, fmt.Sprintf(format, name, refusal.Details[name]))
		}
		q.ConfirmRenames = false
		refusal = scheduler.Preview(scratch, input, q)
	}
	if refusal != nil {
		return nil, nil, refusal
	}
	return scratch.View(), questions, nil
}

// planAutomation adds the effects on schedules and triggers. A warning is a problem only if it is new.
func planAutomation(
	s *base.Service,
	r *http.Request,
	before, after *state.View,
	workspace string,
	plan *apitype.DeployPlan,
) {
	findings := func(v *state.View, docs map[string]apitype.Trigger) (found []string) {
		report := activation.Reporter{Print: func(text string, _ bool) { found = append(found, text) }}
		isMissing := func(module, target string) bool { return v.Workflow(workspace, module, target) == nil }
		report.MissingUpstreams(docs, isMissing)
		for s := range v.Schedules(workspace) {
			if !s.Removed && s.Plan.Each == nil && isMissing(s.Plan.Module, s.Plan.Target) {
				const format = "schedule %s runs %s/%s, which would not exist. Change or delete the schedule"
				found = append(found, fmt.Sprintf(format, s.Name, s.Plan.Module, s.Plan.Target))
			}
		}
		return found
	}
	oldSchedules, oldTriggers := automationDocs(before, workspace)
	newSchedules, newTriggers := automationDocs(after, workspace)
	known := findings(before, oldTriggers)
	for _, finding := range findings(after, newTriggers) {
		if slices.Contains(known, finding) {
			plan.Warnings = append(plan.Warnings, finding)
		} else {
			plan.Problems = append(plan.Problems, finding)
		}
	}
	plan.Automation = []string{}
	report := activation.Reporter{
		Print: func(text string, isWarning bool) {
			if isWarning {
				plan.Warnings = append(plan.Warnings, text)
			} else {
				plan.Automation = append(plan.Automation, text)
			}
		},
		HowTo: func(command string) string { return "with 'coflux " + command + "'" },
	}
	snapshot := activation.NewSnapshot(oldSchedules, oldTriggers)
	resumed := apitype.Resumed{}
	if found := resumedBetween(before, after, workspace); found != nil {
		resumed = *found
	}
	plan.Schedules = report.Schedules(snapshot, newSchedules, resumed.Schedules)
	plan.Triggers = report.Triggers(snapshot, newTriggers, resumed.Triggers)
	report.Expectations(
		newTriggers,
		func() ([]apitype.Alert, error) { return automation.NewAlertDocs(s, r, after, workspace), nil },
	)
}

// countWaitingRuns counts the unfinished runs of the workflows whose code may change, by workflow.
func countWaitingRuns(v *state.View, workspace string, changes apitype.FunctionChanges) map[string]int {
	counts := map[string]int{}
	for e := range v.Unfinished(workspace) {
		if e.Step == 1 {
			counts[e.Module+"/"+e.Target]++
		}
	}
	changed := slices.Concat(changes.Changed, changes.Uncompared, changes.Removed)
	maps.DeleteFunc(counts, func(workflow string, _ int) bool { return !slices.Contains(changed, workflow) })
	return counts
}
