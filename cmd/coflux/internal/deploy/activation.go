package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// activationOptions holds the user's decisions about a version that may repeat or lose work.
type activationOptions struct {
	carryOver  bool
	changeKeys []string
	yes        bool           // do not prompt
	flagSet    *pflag.FlagSet // nil if the command has no --carry-over
}

func (o *activationOptions) AddFlags(f *pflag.FlagSet) {
	o.flagSet = f
	f.BoolVar(&o.carryOver, "carry-over", false,
		"give a trigger that may be renamed the state and paused status of the old one; =false starts it without")
	addChangeKeyFlag(f, &o.changeKeys)
}

func addChangeKeyFlag(f *pflag.FlagSet, functions *[]string) {
	f.StringSliceVar(functions, "change-key", nil,
		"let the once= option of the function `MODULE/NAME` change, although its effects can then repeat (repeatable)")
}

func (o *activationOptions) renames() client.Renames {
	isDecided := o.flagSet != nil && o.flagSet.Changed("carry-over")
	return client.Renames{Confirm: !isDecided, CarryOver: o.carryOver}
}

// activate calls send to make a version current, and reports the effect on schedules and triggers.
// If the node needs a decision, it asks the user and calls send again.
func (o *activationOptions) activate(
	ctx context.Context, a *cli.App, c *client.Client, workspace string, send deploy.SendFunc,
) (deploy.Changes, error) {
	before, _ := c.Triggers(ctx, workspace, "") // only for the report
	oldSchedules, _ := c.Schedules(ctx, workspace)
	renames := o.renames()
	changeKeys := slices.Clone(o.changeKeys)
	deployed, err := send(renames, changeKeys)
	if changed := refusalDetails(err, client.CodeKeysChanged); changed != nil {
		if err := o.confirmKeyChanges(a, changed); err != nil {
			return deploy.Changes{}, err
		}
		changeKeys = slices.AppendSeq(changeKeys, maps.Keys(changed))
		deployed, err = send(renames, changeKeys)
	}
	if renamed := refusalDetails(err, client.CodeTriggerRenamed); renamed != nil {
		var carryOver bool
		if carryOver, err = o.chooseCarryOver(a, renamed, before.Value); err == nil {
			deployed, err = send(client.Renames{CarryOver: carryOver}, changeKeys)
		}
	}
	if err != nil {
		return deploy.Changes{}, err
	}
	if deployed.Settings != nil {
		printSettingChanges(a, *deployed.Settings)
	}
	resumed := *cmp.Or(deployed.Resumed, &client.Resumed{})
	return automation.ReportActivation(ctx, a, c, workspace, before.Value, oldSchedules.Value, resumed), nil
}

// printSettingChanges lists the variables, alerts and limits that a version adds, changes and removes.
func printSettingChanges(a *cli.App, changes []client.SettingChange) {
	for _, change := range changes {
		a.Logf("%s", cli.Printable(deploy.DescribeSettingChange(change)))
	}
}

// refusalDetails returns the details of err if it is a refusal with the given code, or nil.
func refusalDetails(err error, code string) (details map[string]string) {
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == code {
		_ = json.Unmarshal(refusal.Details, &details) // without them, the refusal is reported as it is
	}
	return details
}

// confirmKeyChanges asks before once= options change. changed describes them by function.
func (o *activationOptions) confirmKeyChanges(a *cli.App, changed map[string]string) error {
	functions := slices.Sorted(maps.Keys(changed))
	for _, function := range functions {
		a.Logf("warning: %s, so the effects that are recorded under the old keys can run again", changed[function])
	}
	a.Logf("To prevent that, first record them under the new keys with 'coflux once record'.")
	flag := "--change-key " + escape.ShellQuote(strings.Join(functions, ","))
	return a.ConfirmWithFlag("change these keys", flag, o.yes)
}

// chooseCarryOver asks whether the triggers that may be renamed keep their state. A wrong answer
// either repeats events or skips them.
func (o *activationOptions) chooseCarryOver(
	a *cli.App, renamed map[string]string, before map[string]client.Trigger,
) (bool, error) {
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		old := before[renamed[name]]
		effect := "events that it has already processed may start another run"
		if old.Source.SkipExisting {
			effect = "unprocessed files will be skipped"
		} else if old.Source.Kind == "finished" {
			effect = "its pending runs will be dropped"
		}
		if old.Paused {
			effect += ", and it will no longer be paused"
		}
		a.Logf(
			"warning: trigger %s may be %s under a new name. Without the old state, %s.",
			name,
			renamed[name],
			effect,
		)
	}
	return a.Choose(
		cli.Choice{Action: "keep the old state", Flag: "--carry-over"},
		cli.Choice{Action: "start without it", Flag: "--carry-over=false"},
		o.yes,
	)
}
