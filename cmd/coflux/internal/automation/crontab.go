package automation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
)

const ImportHelp = `
Creates a schedule for each line of a crontab. The schedule runs the same shell command on this
machine, with the crontab's environment variables. The node must serve the built-in module
coflux.shell:

  coflux-node --repo coflux.shell
  crontab -l | coflux schedules import crontab -
  coflux schedules import crontab /etc/crontab /etc/cron.d --user backup

All commands run as the user that runs tasks on the node, regardless of whose crontab it is. The
import determines that user with a short run, and warns you if it differs. A worker on the same
machine can run the commands as the crontab's user:

  sudo coflux worker --run-as backup --name db1-backup coflux.shell
  sudo cat /etc/crontab | coflux schedules import crontab - --user backup --node db1-backup

cron is unaware of the import: remove the lines from the crontab, or the jobs run twice. A line that
was already imported is skipped. A line that has changed since then becomes a new schedule. The
command then lists the older schedule, which you must delete, or the job runs twice.
`

// ImportOptions implements 'coflux schedules import', which creates schedules from a crontab.
type ImportOptions struct{ crontab.Importer }

func (o *ImportOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.Node, "node", "", "run the commands on node `NAME`; defaults to the node named after this machine")
	f.StringVar(&o.User, "user", "", "for files with a user on each line, like /etc/crontab: import only the lines of user `NAME`. This does not change which user runs the commands. For /etc/crontab and /etc/cron.d, defaults to the current user")
	f.StringVar(&o.Timezone, "timezone", "", "the time `ZONE`, such as Europe/Berlin; defaults to this machine's time zone")
	f.BoolVar(&o.Paused, "paused", false, "create the schedules paused; 'coflux schedules resume' resumes them")
}

func (o *ImportOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if args[0] != "crontab" {
		return fmt.Errorf("cannot import %q: use 'coflux schedules import crontab FILE'", args[0])
	}
	o.Stdin, o.Notify = a.ReadStdin, a.Logf
	crontabs, err := o.Read(args[1:])
	if err != nil {
		return err
	}
	if o.Timezone == "" {
		if o.Timezone, err = crontab.MachineZone(); err != nil {
			return err
		}
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	result, err := o.Import(ctx, c, workspace, a.Opts.Workspace, crontabs)
	if result == nil {
		return err
	}
	if a.JSON() {
		return errors.Join(a.PrintJSONValue(result), err)
	}
	return errors.Join(printImported(a, *result, crontabs), err)
}

func printImported(a *cli.App, result crontab.Result, crontabs []crontab.Source) error {
	if len(result.Created)+len(result.Existing)+len(result.Skipped) == 0 {
		a.Note("The crontab contains no commands.")
	}
	if len(result.Created)+len(result.Existing) > 0 {
		rows := [][]string{{"Line", "Schedule", "When", "Command"}}
		for _, l := range result.Created {
			rows = append(rows, []string{l.Short(), l.Name, l.When, l.Command})
		}
		for _, l := range result.Existing {
			rows = append(rows, []string{l.Short(), l.Name, "already imported", l.Command})
		}
		if err := a.Table(rows); err != nil {
			return err
		}
	}
	for _, l := range result.Skipped {
		text := l.String()
		fmt.Fprintln(a.Stdout, cli.Printable(fmt.Sprintf("L%s was not imported: %s.", text[1:], l.Reason)))
	}
	if len(result.Created)+len(result.Existing) > 0 {
		text := "\ncron still runs the lines listed above as well: remove them from the crontab."
		if len(result.Skipped) > 0 {
			text += " Keep the lines that were not imported."
		}
		fmt.Fprintln(a.Stdout, text)
	}
	printNotes(a, result, crontabs)
	return PrintEarlierImports(a, result)
}

// printNotes prints caveats about the new schedules.
func printNotes(a *cli.App, result crontab.Result, crontabs []crontab.Source) {
	var recipients []string
	hasZones := false
	for _, t := range crontabs {
		for _, job := range t.Jobs {
			line := crontab.Position{File: t.Name, Line: job.Line}
			if !slices.ContainsFunc(result.Created, func(l crontab.ImportedLine) bool { return l.Position == line }) {
				continue
			}
			if name := crontab.LikelyUser(job); name != "" && t.User == "" {
				a.Note("L%s starts with %s, which is neither a command nor a user on this machine. If it is the line's user, delete the schedule and import the crontab with --user %s.", line.String()[1:], name, name)
			}
			if to := job.Env["MAILTO"]; to != "" && !slices.Contains(recipients, to) {
				recipients = append(recipients, to)
			}
			hasZones = hasZones || job.Zone != ""
		}
	}
	if hasZones {
		a.Note("The times on the lines after CRON_TZ are in that time zone. Debian's cron ignores this variable: use 'coflux schedules update NAME --timezone ZONE' to correct for that.")
	}
	if len(recipients) > 0 {
		fmt.Fprintln(a.Stdout, cli.Printable("cron sent the output to "+strings.Join(recipients, ", ")+". 'coflux help alerts create' explains how to get an email when a run fails."))
	}
}

func PrintEarlierImports(a *cli.App, result crontab.Result) error {
	if len(result.Older) > 0 {
		a.Note("\nSchedules from an earlier import run the same commands. If they are older versions of these lines, delete them, or the jobs will run twice:")
		rows := [][]string{{"Line", "Runs also at", "To delete that"}}
		for _, l := range result.Older {
			rows = append(rows, []string{l.Short(), l.When, "coflux schedules delete " + l.Name})
		}
		if err := a.Table(rows); err != nil {
			return err
		}
	}
	if names := result.Unmatched; len(names) > 0 {
		const maxNames = 10
		if len(names) > maxNames+1 {
			names = append(slices.Clone(names[:maxNames]), fmt.Sprintf("and %d more, which 'coflux schedules list' shows", len(names)-maxNames))
		}
		fmt.Fprintln(a.Stdout, cli.Printable("\nThese schedules from earlier imports remain active, although this crontab does not contain their commands: "+strings.Join(names, ", ")+
			". Use 'coflux schedules delete NAME' to remove any that you no longer need."))
	}
	return nil
}
