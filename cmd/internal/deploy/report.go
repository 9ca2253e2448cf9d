package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

// Workflow is a workflow that a deployment serves.
type Workflow struct {
	Name      string   `json:"name"`      // module/name
	Schedules []string `json:"schedules"` // the names of its schedules, including those created by hand
}

// reportSettings adds the messages about the settings and files that the code will not find.
func (deployer *Deployer) reportSettings(ctx context.Context, p *Project, result *Result) {
	readEnv := sync.OnceValue(func() Environment {
		// If a list cannot be read, its names count as missing.
		variables, _ := deployer.Client.Env(ctx, deployer.WorkspaceID)
		secrets, _ := deployer.Client.Secrets(ctx, deployer.WorkspaceID)
		return Environment{slices.Collect(maps.Keys(variables.Value)), slices.Collect(maps.Keys(secrets.Value))}
	})
	warnings, notes := p.settingsMessages(readEnv)
	if !p.singleFile {
		if warnings = append(warnings, p.variableWarnings(readEnv)...); p.isNew {
			notes = append(notes, p.dataFileNotes()...)
		}
	}
	result.Warnings, result.Notes = append(result.Warnings, warnings...), append(result.Notes, notes...)
}

// FailureMessages returns the differences that may explain why a deploy has failed, so that the user
// can deal with all of them at once.
func (deployer *Deployer) FailureMessages(ctx context.Context, p *Project, err error) (warnings, notes []string) {
	var r Result
	r.Warnings, r.Notes = p.packageMessages()
	if p.importFailed && !deployer.Repair {
		deployer.reportSettings(ctx, p, &r)
		if !p.singleFile && strings.Contains(err.Error(), "No module named") {
			r.Notes = append(r.Notes, p.optionalPackagesNotes()...)
		}
	}
	return r.Warnings, r.Notes
}

// reportWorkflows adds the workflows of the served modules, and warnings about the project's others.
func (deployer *Deployer) reportWorkflows(ctx context.Context, p *Project, modules []string, result *Result) {
	result.Warnings = append(result.Warnings, p.unservedWarnings(slices.Concat(modules, p.Modules))...)
	// The version is current, so a failed read must not fail the command.
	manifests, err := deployer.Client.Manifests(ctx, deployer.WorkspaceID)
	if err != nil {
		return
	}
	schedules, _ := deployer.Client.Schedules(ctx, deployer.WorkspaceID)
	byWorkflow := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(schedules.Value)) {
		if schedules.Value[name].Each != nil { // a backfill
			continue
		}
		workflow := schedules.Value[name].Module + "/" + schedules.Value[name].Target
		byWorkflow[workflow] = append(byWorkflow[workflow], name)
	}
	result.ScheduleDetails = schedules.Value
	for _, module := range slices.Sorted(slices.Values(modules)) {
		for _, name := range slices.Sorted(maps.Keys(manifests.Value[module])) {
			result.Workflows = append(result.Workflows, Workflow{module + "/" + name, append([]string{}, byWorkflow[module+"/"+name]...)})
			if queues := manifests.Value[module][name].CeleryQueues; queues != nil {
				result.Queues = deployer.withSetLimits(ctx, queues)
			}
		}
	}
}

// QueueLimitPrefix precedes the name of a Celery queue in the name of its limit.
const QueueLimitPrefix = "celery-queue:"

// withSetLimits replaces the declared limits of Celery queues with those that users have set.
func (deployer *Deployer) withSetLimits(ctx context.Context, queues map[string]*int) map[string]*int {
	limits, _ := deployer.Client.Concurrency(ctx, deployer.WorkspaceID)
	for name, limit := range limits.Value {
		if queue, ok := strings.CutPrefix(name, QueueLimitPrefix); ok && limit.Limit != nil {
			queues[queue] = limit.Limit
		}
	}
	return queues
}

// reportMissingSecrets adds a warning for each secret that the version declares, but that is not set.
func reportMissingSecrets(d client.Deployment, result *Result) {
	for _, s := range d.MissingSecrets {
		finding := health.DescribeMissingSecret(s)
		result.Warnings = append(result.Warnings, finding.Problem+": "+finding.Remedy)
	}
}
