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
type importOptions struct{ importer }

// importer turns the lines of crontabs into schedules. Call Read, then Import.
type importer struct {
	Node     string // runs the commands; "" for the node that is named like this machine
	User     string // whose lines are imported from a system crontab
	Timezone string // of the lines that name none
	Paused   bool

	// Stdin returns the text of the file "-".
	Stdin func() (string, error)
	// Notify prints a message for the user.
	Notify func(format string, args ...any)

	tellsUser bool            // the node can report the user that runs its commands
	before    []importedLine  // schedules of earlier imports
	elsewhere map[string]bool // those that belong to another node of the same name
	unbound   map[string]bool // those that belong to a name, as older versions made them, or to a removed node
}

func (o *importOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.Node, "node", "", "run the commands on the node `NAME`; if not given: on the one that is named like this machine")
	f.StringVar(&o.User, "user", "", "the file names a user in each line, as /etc/crontab does: import only the lines of user `NAME`. This does not change as which user the commands run. For /etc/crontab and /etc/cron.d, the present user if not given")
	f.StringVar(&o.Timezone, "timezone", "", "the `ZONE` of the times, as in Europe/Berlin; that of this machine if not given")
	f.BoolVar(&o.Paused, "paused", false, "start nothing until 'coflux schedules resume'")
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
	o.Stdin, o.Notify = a.input, a.say
	tabs, err := o.read(args[1:])
	if err != nil {
		return err
	}
	if o.Timezone == "" {
		if o.Timezone, err = machineZone(); err != nil {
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

// create makes the schedules of all lines of the user. It fails if it was stopped, or if lines were refused and none is left.
func (o *importer) create(ctx context.Context, c *client.Client, workspace string, at place, tabs []tab) (out imported, err error) {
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
func (o *importer) createLine(ctx context.Context, c *client.Client, workspace string, at place, from lineAt, job crontab.Job, out *imported) error {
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
		zone = o.Timezone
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
	options := map[string]any{"cron": cron.Settle(job.When, name), "timezone": zone, "requires": at.requires(), "paused": o.Paused}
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

// Import creates the schedules. If it stops partway, it returns the partial result with the error.
func (o *importer) Import(ctx context.Context, c *client.Client, workspace, workspaceName string, tabs []tab) (*imported, error) {
	at, err := o.place(ctx, c, workspace, workspaceName)
	if err != nil {
		return nil, err
	}
	if o.before, err = o.importedBefore(ctx, c, workspace, at); err != nil {
		return nil, err
	}
	o.tellUser(ctx, c, workspace, at, tabs)
	out, err := o.create(ctx, c, workspace, at, tabs)
	if err == nil {
		out.compare(o.before)
	}
	return &out, err
}

func (a *app) printBefore(out imported) error {
	if len(out.Older) > 0 {
		a.note("\nSchedules of an earlier import run the same commands. If they are older versions of these lines, delete them, or the jobs run twice:")
		rows := [][]string{{"Line", "Runs also at", "To delete that"}}
		for _, l := range out.Older {
			rows = append(rows, []string{l.place(), l.When, "coflux schedules delete " + l.Name})
		}
		if err := a.table(rows); err != nil {
			return err
		}
	}
	if names := out.Others; len(names) > 0 {
		const most = 10
		if len(names) > most+1 {
			names = append(slices.Clone(names[:most]), fmt.Sprintf("and %d more, which 'coflux schedules list' shows", len(names)-most))
		}
		fmt.Fprintln(a.stdout, printable("\nThese schedules of earlier imports go on, although this crontab does not have their commands: "+strings.Join(names, ", ")+
			". 'coflux schedules delete NAME' ends one that is no longer wanted."))
	}
	return nil
}
