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

// ShellModule is the module whose "run" workflow runs a shell command.
const ShellModule = "coflux.shell"

// Importer turns the lines of crontabs into schedules. Call Read, then Import.
type Importer struct {
	Node     string // node that runs the commands; "" for the node named after this machine
	User     string // user whose lines are imported from a system crontab
	Timezone string // for lines that specify none
	Paused   bool

	// Stdin returns the contents of the file "-".
	Stdin func() (string, error)
	// Notify prints a message for the user.
	Notify func(format string, args ...any)

	reportsUser bool            // the node can report the user that runs its commands
	previous    []ImportedLine  // schedules from earlier imports
	onOtherNode map[string]bool // earlier schedules that belong to another node with the same name
	unbound     map[string]bool // earlier schedules bound to a name (by older versions) or to a removed node
}

// Result is the outcome of importing the lines of a crontab.
type Result struct {
	Created   []ImportedLine `json:"created"`
	Existing  []ImportedLine `json:"known"` // already imported
	Skipped   []SkippedLine  `json:"left"`
	Older     []ImportedLine `json:"older"`  // earlier schedules with the same command as a line, but different times or variables
	Unmatched []string       `json:"others"` // earlier schedules whose commands are not in the crontab
}

// Position is a line of a crontab.
type Position struct {
	File string `json:"file,omitempty"` // set only if there are several files
	Line int    `json:"line"`
}

// Short returns the position in a short form, for a table.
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

// SkippedLine is a line that was not imported.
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
func (o *Importer) create(ctx context.Context, c *client.Client, workspace string, node targetNode, tabs []Source) (out Result, err error) {
	out = Result{Created: []ImportedLine{}, Existing: []ImportedLine{}, Skipped: []SkippedLine{}, Older: []ImportedLine{}, Unmatched: []string{}}
	otherUserLines := 0
	for _, t := range tabs {
		for line, problem := range t.Problems {
			out.Skipped = append(out.Skipped, SkippedLine{Position{t.Name, line}, problem.Error()})
		}
		for _, job := range t.Jobs {
			line := Position{t.Name, job.Line}
			if strings.Contains(job.User, "/") {
				out.Skipped = append(out.Skipped, SkippedLine{line, "it has no user before the command, so omit --user if this is a single user's crontab"})
			} else if job.User != t.User {
				out.Skipped = append(out.Skipped, SkippedLine{line, "it runs as " + job.User})
				otherUserLines++
			} else if err = o.createLine(ctx, c, workspace, node, line, job, &out); err != nil {
				err = fmt.Errorf("the import stopped at %s: %w", line, err)
				break
			}
		}
		if err != nil {
			break
		}
	}
	slices.SortStableFunc(out.Skipped, func(a, b SkippedLine) int { return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line) })
	if err == nil && len(out.Created)+len(out.Existing) == 0 && len(out.Skipped) > otherUserLines {
		err = clierr.Failed(errors.New("no line was imported"))
	}
	return out, err
}

// createLine creates the schedule for a line. The schedule's name is derived from the line, so it
// is created only once per node.
func (o *Importer) createLine(ctx context.Context, c *client.Client, workspace string, node targetNode, pos Position, job Job, out *Result) error {
	namedArgs := map[string]string{}
	for name, value := range map[string]any{"command": job.Command, "env": job.Env, "stdin": job.Stdin, "variables": job.Variables()} {
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		namedArgs[name] = string(text)
	}
	zone := job.Zone
	if zone == "" {
		zone = o.Timezone
	}
	input, err := json.Marshal(job.Input)
	if err != nil {
		return err
	}
	suffix := "-" + Fingerprint(job.When, zone, namedArgs["command"], namedArgs["variables"], string(input))
	name := node.name + "." + ShortName(job.Command) + suffix
	for _, old := range o.previous { // an older version may have abbreviated the command differently
		if old.Command == job.Command && strings.HasSuffix(old.Name, suffix) {
			name = old.Name
		}
	}
	delete(namedArgs, "variables")
	if o.onOtherNode[name] { // another node with this name has the same line
		name += "-" + Fingerprint(node.id)
	}
	options := map[string]any{"cron": cron.ResolveRandom(job.When, name), "timezone": zone, "requires": node.requires(), "paused": o.Paused}
	if job.Delay > 0 {
		options["jitter"] = job.Delay.Milliseconds()
	}

	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.CreateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Module: ShellModule, Target: "run", Arguments: []string{}, Named: namedArgs, Options: options})
	line := ImportedLine{pos, name, job.When, job.Command}
	var apiErr *client.Error
	switch {
	case err == nil:
		out.Created = append(out.Created, line)
		if warning := cron.Warning(job.When); warning != "" {
			o.Notify("warning: %s: %s", pos, warning)
		}
	case clierr.AlreadyExists(err):
		out.Existing = append(out.Existing, line)
		if o.unbound[name] {
			return c.UpdateSchedule(ctx, client.ScheduleRequest{WorkspaceID: workspace, Name: name, Options: map[string]any{"requires": node.requires()}})
		}
	case errors.As(err, &apiErr) && slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusInternalServerError}, apiErr.Status):
		out.Skipped = append(out.Skipped, SkippedLine{pos, apiErr.Message})
	default:
		return err
	}
	return nil
}

// Fingerprint returns a short hash of its arguments, used to make generated names distinct.
func Fingerprint(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:4])
}

// MachineZone returns the name of this machine's time zone.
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
		return "", errors.New("cannot determine this machine's time zone: specify it with --timezone, such as Europe/Berlin")
	}
	return zone, nil
}

// Import creates the schedules. If it stops partway, it returns the partial result with the error.
func (o *Importer) Import(ctx context.Context, c *client.Client, workspace, workspaceName string, tabs []Source) (*Result, error) {
	node, err := o.findNode(ctx, c, workspace, workspaceName)
	if err != nil {
		return nil, err
	}
	if o.previous, err = o.previousImports(ctx, c, workspace, node); err != nil {
		return nil, err
	}
	o.reportUser(ctx, c, workspace, node, tabs)
	out, err := o.create(ctx, c, workspace, node, tabs)
	if err == nil {
		out.compare(o.previous)
	}
	return &out, err
}
