package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// renameOptions controls what happens to triggers that a deployment or a rollback appears to
// rename.
type renameOptions struct {
	carryOver bool
	yes       bool // do not prompt
}

func (o *renameOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.carryOver, "carry-over", false, "carry over the state and paused status to triggers that appear to be renamed, without prompting")
}

// activate calls send to make a version current, and reports the effect on schedules and triggers.
// If a trigger appears to be renamed, it first prompts or warns, and then calls send again.
func (o *renameOptions) activate(ctx context.Context, a *cli.App, c *client.Client, workspace string, send func(client.Renames) (client.Deployed, error)) (deploy.Changes, error) {
	before, _ := c.Triggers(ctx, workspace, "") // only for the report
	oldSchedules, _ := c.Schedules(ctx, workspace)
	deployed, err := send(client.Renames{Confirm: !o.carryOver, CarryOver: o.carryOver})
	var apiErr *client.Error
	if errors.As(err, &apiErr) && apiErr.Code == client.CodeTriggerRenamed {
		var renamed map[string]string
		if err := json.Unmarshal(apiErr.Details, &renamed); err != nil {
			return deploy.Changes{}, apiErr
		}
		var carryOver bool
		if carryOver, err = o.promptCarryOver(a, renamed, before.Value); err == nil {
			deployed, err = send(client.Renames{CarryOver: carryOver})
		}
	}
	if err != nil {
		return deploy.Changes{}, err
	}
	return automation.ReportActivation(ctx, a, c, workspace, before.Value, oldSchedules.Value, *cmp.Or(deployed.Resumed, &client.Resumed{})), nil
}

// promptCarryOver asks the user whether the triggers that appear to be renamed should keep their
// state.
func (o *renameOptions) promptCarryOver(a *cli.App, renamed map[string]string, before map[string]client.Trigger) (carryOver bool, err error) {
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		old, effect := before[renamed[name]], "events that it has already processed may start another run"
		if old.Source.SkipExisting {
			effect = "unprocessed files will be skipped"
		} else if old.Source.Kind == "finished" {
			effect = "its pending runs will be dropped"
		}
		if old.Paused {
			effect += ", and it will no longer be paused"
		}
		a.Logf("warning: trigger %s appears to be %s under a new name. Without the old state, %s.", name, renamed[name], effect)
	}
	readLine := a.TerminalInput()
	if o.yes || readLine == nil {
		a.Logf("The state is not carried over. To keep it, pass --carry-over, or set name= on the trigger before renaming it.")
		return false, nil
	}
	for {
		fmt.Fprint(a.Stderr, "Carry over the state and paused status? [Y/n] ")
		answer, err := readLine()
		if err != nil {
			return false, clierr.Failed(errors.New("nothing was changed"))
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "", "y", "yes":
			return true, nil
		case "n", "no":
			return false, nil
		}
	}
}
