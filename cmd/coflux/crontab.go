package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
)

const importHelp = `
Makes a schedule of each line of a crontab. It runs the same shell command with the variables of the file, on this machine. The node has to serve
the module coflux.shell, which comes with it:

  coflux-node --repo coflux.shell
  crontab -l | coflux schedules import crontab -
  coflux schedules import crontab /etc/crontab /etc/cron.d --user backup

All commands run as the user that tasks run as on the node, whichever user the crontab is for. The import asks the node for that user, with a short
run, and tells you if it is another one. A worker on the same machine can run the commands as that user:

  sudo coflux worker --run-as backup --name db1-backup coflux.shell
  sudo cat /etc/crontab | coflux schedules import crontab - --user backup --node db1-backup

cron knows nothing of it: remove the lines from the crontab, or both run them. A line that was imported before is left as it is. A line that has
changed since then becomes a new schedule. The command then names the older one, which you have to delete, or the job runs twice.
`

// importOptions implements 'coflux schedules import', which creates schedules from a crontab.
type importOptions struct{ crontab.Importer }

func (o *importOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.Node, "node", "", "run the commands on the node `NAME`; if not given: on the one that is named like this machine")
	f.StringVar(&o.User, "user", "", "the file names a user in each line, as /etc/crontab does: import only the lines of user `NAME`. This does not change as which user the commands run. For /etc/crontab and /etc/cron.d, the present user if not given")
	f.StringVar(&o.Timezone, "timezone", "", "the `ZONE` of the times, as in Europe/Berlin; that of this machine if not given")
	f.BoolVar(&o.Paused, "paused", false, "start nothing until 'coflux schedules resume'")
}

func (o *importOptions) run(ctx context.Context, a *app, args []string) error {
	if args[0] != "crontab" {
		return fmt.Errorf("%q cannot be imported: write 'coflux schedules import crontab FILE'", args[0])
	}
	o.Stdin, o.Notify = a.input, a.say
	tabs, err := o.Read(args[1:])
	if err != nil {
		return err
	}
	if o.Timezone == "" {
		if o.Timezone, err = crontab.MachineZone(); err != nil {
			return err
		}
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	out, err := o.Import(ctx, c, workspace, a.opts.workspace, tabs)
	if out == nil {
		return err
	}
	if a.json() {
		return errors.Join(a.printJSONValue(out), err)
	}
	return errors.Join(a.printImported(*out, tabs), err)
}

func (a *app) printImported(out crontab.Result, tabs []crontab.Source) error {
	if len(out.Created)+len(out.Known)+len(out.Left) == 0 {
		a.note("There is no command in the crontab.")
	}
	if len(out.Created)+len(out.Known) > 0 {
		rows := [][]string{{"Line", "Schedule", "When", "Command"}}
		for _, l := range out.Created {
			rows = append(rows, []string{l.Short(), l.Name, l.When, l.Command})
		}
		for _, l := range out.Known {
			rows = append(rows, []string{l.Short(), l.Name, "was there", l.Command})
		}
		if err := a.table(rows); err != nil {
			return err
		}
	}
	for _, l := range out.Left {
		text := l.String()
		fmt.Fprintln(a.stdout, printable(fmt.Sprintf("L%s was not imported: %s.", text[1:], l.Reason)))
	}
	if len(out.Created)+len(out.Known) > 0 {
		text := "\ncron still runs the lines of the table, too: remove those from the crontab."
		if len(out.Left) > 0 {
			text += " Leave the lines there that were not imported."
		}
		fmt.Fprintln(a.stdout, text)
	}
	a.printNotes(out, tabs)
	return a.printBefore(out)
}

// printNotes points out anything that may be unexpected about the new schedules.
func (a *app) printNotes(out crontab.Result, tabs []crontab.Source) {
	var mails []string
	zones := false
	for _, t := range tabs {
		for _, job := range t.Jobs {
			line := crontab.Position{File: t.Name, Line: job.Line}
			if !slices.ContainsFunc(out.Created, func(l crontab.ImportedLine) bool { return l.Position == line }) {
				continue
			}
			if name := crontab.LikelyUser(job); name != "" && t.User == "" {
				a.note("L%s begins with %s, which is neither a command nor a user of this machine. If it is the user of the line, delete the schedule, and import the crontab with --user %s.", line.String()[1:], name, name)
			}
			if to := job.Env["MAILTO"]; to != "" && !slices.Contains(mails, to) {
				mails = append(mails, to)
			}
			zones = zones || job.Zone != ""
		}
	}
	if zones {
		a.note("The times below CRON_TZ are in that time zone. Debian's cron ignores this variable: 'coflux schedules update NAME --timezone ZONE' repairs that.")
	}
	if len(mails) > 0 {
		fmt.Fprintln(a.stdout, printable("cron sent the output to "+strings.Join(mails, ", ")+". 'coflux help alerts create' says how to get a mail when a run fails."))
	}
}

func (a *app) printBefore(out crontab.Result) error {
	if len(out.Older) > 0 {
		a.note("\nSchedules of an earlier import run the same commands. If they are older versions of these lines, delete them, or the jobs run twice:")
		rows := [][]string{{"Line", "Runs also at", "To delete that"}}
		for _, l := range out.Older {
			rows = append(rows, []string{l.Short(), l.When, "coflux schedules delete " + l.Name})
		}
		if err := a.table(rows); err != nil {
			return err
		}
	}
	if names := out.Others; len(names) > 0 {
		const maxNames = 10
		if len(names) > maxNames+1 {
			names = append(slices.Clone(names[:maxNames]), fmt.Sprintf("and %d more, which 'coflux schedules list' shows", len(names)-maxNames))
		}
		fmt.Fprintln(a.stdout, printable("\nThese schedules of earlier imports go on, although this crontab does not have their commands: "+strings.Join(names, ", ")+
			". 'coflux schedules delete NAME' ends one that is no longer wanted."))
	}
	return nil
}
