package automation

import (
	"context"
	"sync"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/activation"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// ReportActivation reports what new code or variables have done to the triggers and schedules.
func ReportActivation(ctx context.Context, a *cli.App, c *client.Client, workspace string, oldTriggers map[string]client.Trigger, oldSchedules map[string]client.Schedule, resumed client.Resumed) (changes deploy.Changes) {
	report, before := activationReporter(a), activation.NewSnapshot(oldSchedules, oldTriggers)
	if after, err := c.Schedules(ctx, workspace); err == nil && oldSchedules != nil {
		changes.Schedules = report.Schedules(before, after.Value, resumed.Schedules)
	}
	after, err := c.Triggers(ctx, workspace, "")
	if err != nil || oldTriggers == nil {
		return changes
	}
	changes.Triggers = report.Triggers(before, after.Value, resumed.Triggers)
	report.ExistingItems(before, awaitExisting(ctx, c, workspace, oldTriggers, after.Value))
	report.Expectations(after.Value, func() ([]client.Alert, error) {
		doc, err := c.Alerts(ctx, workspace)
		return doc.Value, err
	})
	readManifests := sync.OnceValues(func() (client.Document[map[string]map[string]client.Definition], error) {
		return c.Manifests(ctx, workspace)
	})
	report.MissingUpstreams(after.Value, func(module, target string) bool {
		manifests, err := readManifests()
		_, exists := manifests.Value[module][target]
		return err == nil && !exists // 'coflux triggers' reports it, too
	})
	return changes
}

// activationReporter returns a reporter that prints to stderr, and suggests commands.
func activationReporter(a *cli.App) activation.Reporter {
	return activation.Reporter{
		Print: func(text string, warning bool) {
			if warning {
				text = "warning: " + text
			}
			a.Logf("%s", text)
		},
		HowTo:     func(command string) string { return "with 'coflux " + command + workspaceFlag(a) + "'" },
		AlertHint: ": see 'coflux alerts create --help'",
	}
}

// workspaceFlag returns the flag that a suggested command needs to act on the same workspace, or "".
func workspaceFlag(a *cli.App) string {
	if !a.Opts.WorkspaceSet {
		return ""
	}
	return " --workspace " + a.Opts.Workspace
}
