package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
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

// shellModule serves the workflow run, which runs a shell command.
const shellModule = "coflux.shell"

// importOptions make schedules of a crontab.
type importOptions struct {
	node, user, timezone string
	paused               bool
	tellsUser            bool // the node can say as which user it runs commands

	before    []importedLine  // schedules of earlier imports
	elsewhere map[string]bool // schedules of an earlier import that belong to another node of the same name
	unbound   map[string]bool // and those that belong to a name, as earlier versions made them, or to a node that is gone for good
}

func (o *importOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.node, "node", "", "run the commands on the node `NAME`; if not given: on the one that is named like this machine")
	f.StringVar(&o.user, "user", "", "the file names a user in each line, as /etc/crontab does: import only the lines of user `NAME`. This does not change as which user the commands run. For /etc/crontab and /etc/cron.d, the present user if not given")
	f.StringVar(&o.timezone, "timezone", "", "the `ZONE` of the times, as in Europe/Berlin; that of this machine if not given")
	f.BoolVar(&o.paused, "paused", false, "start nothing until 'coflux schedules resume'")
}

// imported is what became of the lines of a crontab.
type imported struct {
	Created []importedLine `json:"created"`
	Known   []importedLine `json:"known"` // were there before
	Left    []leftLine     `json:"left"`
	Older   []importedLine `json:"older"`  // schedules of earlier imports that run the command of a line, with other times or variables
	Others  []string       `json:"others"` // schedules of earlier imports whose commands are not in the crontab
}

// lineAt is a line of a crontab.
type lineAt struct {
	File string `json:"file,omitempty"` // if there are several
	Line int    `json:"line"`
}

// place is the line for a table.
func (l lineAt) place() string {
	if l.File == "" {
		return strconv.Itoa(l.Line)
	}
	return l.File + ":" + strconv.Itoa(l.Line)
}

func (l lineAt) String() string {
	if l.File == "" {
		return fmt.Sprintf("line %d", l.Line)
	}
	return fmt.Sprintf("line %d of %s", l.Line, l.File)
}

// leftLine was not imported.
type leftLine struct {
	lineAt
	Reason string `json:"reason"`
}

type importedLine struct {
	lineAt
	Name    string `json:"name"`
	When    string `json:"when"`
	Command string `json:"command"`
}

func (o *importOptions) run(ctx context.Context, a *app, args []string) error {
	if args[0] != "crontab" {
		return fmt.Errorf("%q cannot be imported: write 'coflux schedules import crontab FILE'", args[0])
	}
	tabs, err := o.read(a, args[1:])
	if err != nil {
		return err
	}
	if o.timezone == "" {
		if o.timezone, err = machineZone(); err != nil {
			return err
		}
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	at, err := o.place(ctx, a, c, workspace)
	if err != nil {
		return err
	}
	if o.before, err = o.importedBefore(ctx, c, workspace, at); err != nil {
		return err
	}
	o.tellUser(ctx, a, c, workspace, at, tabs)
	out, stopped := o.create(ctx, c, workspace, at, tabs)
	if stopped == nil {
		out.compare(o.before)
	}
	if a.json() {
		return errors.Join(a.printJSONValue(out), stopped)
	}
	return errors.Join(a.printImported(out, tabs), stopped)
}

// create makes the schedules of all lines of the user. It fails if it was stopped, or if lines were refused and none is left.
func (o *importOptions) create(ctx context.Context, c *client.Client, workspace string, at place, tabs []tab) (out imported, err error) {
	out = imported{Created: []importedLine{}, Known: []importedLine{}, Left: []leftLine{}, Older: []importedLine{}, Others: []string{}}
	others := 0
	for _, t := range tabs {
		for line, problem := range t.Problems {
			out.Left = append(out.Left, leftLine{lineAt{t.name, line}, problem.Error()})
		}
		for _, job := range t.Jobs {
			line := lineAt{t.name, job.Line}
			if strings.Contains(job.User, "/") {
				out.Left = append(out.Left, leftLine{line, "it names no user before the command, so leave out --user if this is the crontab of a single user"})
			} else if job.User != t.user {
				out.Left = append(out.Left, leftLine{line, "it runs as " + job.User})
				others++
			} else if err = o.createLine(ctx, c, workspace, at, line, job, &out); err != nil {
				err = fmt.Errorf("the import stopped at %s: %w", line, err)
				break
			}
		}
		if err != nil {
			break
		}
	}
	slices.SortStableFunc(out.Left, func(a, b leftLine) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	if err == nil && len(out.Created)+len(out.Known) == 0 && len(out.Left) > others {
		err = clierr.Failed(errors.New("no line was imported"))
	}
	return out, err
}

// createLine makes the schedule of a line. Its name is made of the line, so it is made once for a node.
func (o *importOptions) createLine(ctx context.Context, c *client.Client, workspace string, at place, from lineAt, job crontab.Job, out *imported) error {
	named := map[string]string{}
	for name, value := range map[string]any{"command": job.Command, "env": job.Env, "stdin": job.Stdin, "variables": job.Variables()} {
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		named[name] = string(text)
	}
	zone := job.Zone
	if zone == "" {
		zone = o.timezone
	}
	input, err := json.Marshal(job.Input)
	if err != nil {
		return err
	}
	ending := "-" + fingerprint(job.When, zone, named["command"], named["variables"], string(input))
	name := at.name + "." + crontab.ShortName(job.Command) + ending
	for _, old := range o.before { // an earlier version may have shortened the command in another way
		if old.Command == job.Command && strings.HasSuffix(old.Name, ending) {
			name = old.Name
		}
	}
	delete(named, "variables")
	if o.elsewhere[name] { // another node of this name has the same line
		name += "-" + fingerprint(at.id)
	}
	options := map[string]any{"cron": cron.Settle(job.When, name), "timezone": zone, "requires": at.requires(), "paused": o.paused}
	if job.Delay > 0 {
		options["jitter"] = job.Delay.Milliseconds()
	}

	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.CreateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Module: shellModule, Target: "run", Arguments: []string{}, Named: named, Options: options})
	line := importedLine{from, name, job.When, job.Command}
	var refused *client.Error
	switch {
	case err == nil:
		out.Created = append(out.Created, line)
	case existed(err):
		out.Known = append(out.Known, line)
		if o.unbound[name] {
			return c.UpdateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Options: map[string]any{"requires": at.requires()}})
		}
	case errors.As(err, &refused) && slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusInternalServerError}, refused.Status):
		out.Left = append(out.Left, leftLine{from, refused.Message})
	default:
		return err
	}
	return nil
}

// fingerprint tells names apart that are made of texts.
func fingerprint(texts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, texts...))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:4])
}

func (a *app) printImported(out imported, tabs []tab) error {
	if len(out.Created)+len(out.Known)+len(out.Left) == 0 {
		a.note("There is no command in the crontab.")
	}
	if len(out.Created)+len(out.Known) > 0 {
		rows := [][]string{{"Line", "Schedule", "When", "Command"}}
		for _, l := range out.Created {
			rows = append(rows, []string{l.place(), l.Name, l.When, l.Command})
		}
		for _, l := range out.Known {
			rows = append(rows, []string{l.place(), l.Name, "was there", l.Command})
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

// printNotes says what may be unexpected about the new schedules.
func (a *app) printNotes(out imported, tabs []tab) {
	var mails []string
	zones := false
	for _, t := range tabs {
		for _, job := range t.Jobs {
			line := lineAt{t.name, job.Line}
			if !slices.ContainsFunc(out.Created, func(l importedLine) bool { return l.lineAt == line }) {
				continue
			}
			if name := perhapsUser(job); name != "" && t.user == "" {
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

// machineZone is the name of the time zone of this machine.
func machineZone() (string, error) {
	zone := os.Getenv("TZ")
	if target, err := os.Readlink("/etc/localtime"); zone == "" && err == nil {
		_, zone, _ = strings.Cut(target, "/zoneinfo/")
	}
	if text, err := os.ReadFile("/etc/timezone"); zone == "" && err == nil {
		zone = strings.TrimSpace(string(text))
	}
	if _, offset := time.Now().Zone(); zone == "Etc/UTC" || zone == "" && offset == 0 {
		return "UTC", nil
	}
	if _, err := timezones.Load(zone); err != nil || zone == "" {
		return "", errors.New("this machine does not name its time zone: say it with --timezone, as in Europe/Berlin")
	}
	return zone, nil
}
