package crontab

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

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/cron"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// ShellModule serves the workflow run, which runs a shell command.
const ShellModule = "coflux.shell"

// Importer turns the lines of crontabs into schedules. Call Read, then Import.
type Importer struct {
	Node     string // runs the commands; "" for the node that is named like this machine
	User     string // whose lines are imported from a system crontab
	Timezone string // of the lines that name none
	Paused   bool

	// Stdin returns the text of the file "-".
	Stdin func() (string, error)
	// Notify prints a message for the user.
	Notify func(format string, args ...any)

	reportsUser bool            // the node can report the user that runs its commands
	before      []ImportedLine  // schedules from earlier imports
	onOtherNode map[string]bool // those that belong to another node of the same name
	unbound     map[string]bool // those that belong to a name, as older versions made them, or to a removed node
}

// Result is what became of the lines of a crontab.
type Result struct {
	Created []ImportedLine `json:"created"`
	Known   []ImportedLine `json:"known"` // were there before
	Left    []SkippedLine  `json:"left"`
	Older   []ImportedLine `json:"older"`  // earlier schedules with the command of a line, but other times or variables
	Others  []string       `json:"others"` // earlier schedules whose commands are not in the crontab
}

// Position is a line of a crontab.
type Position struct {
	File string `json:"file,omitempty"` // if there are several
	Line int    `json:"line"`
}

// Short is the line for a table.
func (l Position) Short() string {
	if l.File == "" {
		return strconv.Itoa(l.Line)
	}
	return l.File + ":" + strconv.Itoa(l.Line)
}

func (l Position) String() string {
	if l.File == "" {
		return fmt.Sprintf("line %d", l.Line)
	}
	return fmt.Sprintf("line %d of %s", l.Line, l.File)
}

// SkippedLine was not imported.
type SkippedLine struct {
	Position
	Reason string `json:"reason"`
}

// ImportedLine is a line of a crontab and its schedule.
type ImportedLine struct {
	Position
	Name    string `json:"name"`
	When    string `json:"when"`
	Command string `json:"command"`
}

// create creates a schedule for each of the user's lines. It returns an error if the import was
// aborted, or if lines were refused and none was imported.
func (o *Importer) create(ctx context.Context, c *client.Client, workspace string, at targetNode, tabs []Source) (out Result, err error) {
	out = Result{Created: []ImportedLine{}, Known: []ImportedLine{}, Left: []SkippedLine{}, Older: []ImportedLine{}, Others: []string{}}
	others := 0
	for _, t := range tabs {
		for line, problem := range t.Problems {
			out.Left = append(out.Left, SkippedLine{Position{t.Name, line}, problem.Error()})
		}
		for _, job := range t.Jobs {
			line := Position{t.Name, job.Line}
			if strings.Contains(job.User, "/") {
				out.Left = append(out.Left, SkippedLine{line, "it names no user before the command, so leave out --user if this is the crontab of a single user"})
			} else if job.User != t.User {
				out.Left = append(out.Left, SkippedLine{line, "it runs as " + job.User})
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
	slices.SortStableFunc(out.Left, func(a, b SkippedLine) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	if err == nil && len(out.Created)+len(out.Known) == 0 && len(out.Left) > others {
		err = clierr.Failed(errors.New("no line was imported"))
	}
	return out, err
}

// createLine creates the schedule for a line. The schedule's name is derived from the line, so it
// is created only once per node.
func (o *Importer) createLine(ctx context.Context, c *client.Client, workspace string, at targetNode, from Position, job Job, out *Result) error {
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
	ending := "-" + Fingerprint(job.When, zone, named["command"], named["variables"], string(input))
	name := at.name + "." + ShortName(job.Command) + ending
	for _, old := range o.before { // an older version may have abbreviated the command differently
		if old.Command == job.Command && strings.HasSuffix(old.Name, ending) {
			name = old.Name
		}
	}
	delete(named, "variables")
	if o.onOtherNode[name] { // another node with this name has the same line
		name += "-" + Fingerprint(at.id)
	}
	options := map[string]any{"cron": cron.ResolveRandom(job.When, name), "timezone": zone, "requires": at.requires(), "paused": o.Paused}
	if job.Delay > 0 {
		options["jitter"] = job.Delay.Milliseconds()
	}

	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.CreateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Module: ShellModule, Target: "run", Arguments: []string{}, Named: named, Options: options})
	line := ImportedLine{from, name, job.When, job.Command}
	var refused *client.Error
	switch {
	case err == nil:
		out.Created = append(out.Created, line)
	case clierr.AlreadyExists(err):
		out.Known = append(out.Known, line)
		if o.unbound[name] {
			return c.UpdateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Options: map[string]any{"requires": at.requires()}})
		}
	case errors.As(err, &refused) && slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusInternalServerError}, refused.Status):
		out.Left = append(out.Left, SkippedLine{from, refused.Message})
	default:
		return err
	}
	return nil
}

// Fingerprint tells names apart that are made of texts.
func Fingerprint(texts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, texts...))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:4])
}

// MachineZone is the name of the time zone of this machine.
func MachineZone() (string, error) {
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
func (o *Importer) Import(ctx context.Context, c *client.Client, workspace, workspaceName string, tabs []Source) (*Result, error) {
	at, err := o.findNode(ctx, c, workspace, workspaceName)
	if err != nil {
		return nil, err
	}
	if o.before, err = o.previousImports(ctx, c, workspace, at); err != nil {
		return nil, err
	}
	o.reportUser(ctx, c, workspace, at, tabs)
	out, err := o.create(ctx, c, workspace, at, tabs)
	if err == nil {
		out.compare(o.before)
	}
	return &out, err
}
