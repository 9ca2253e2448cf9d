package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// LogsOptions implements 'coflux logs', which shows the log of a run.
type LogsOptions struct {
	follow, recursive bool
	from              string
	level             string
	grep              string
	tail              int
	color             string
	selection         runs.RunSelection
	before            string
}

func (o *LogsOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.follow, "follow", "f", false, "keep showing new lines, until Ctrl-C")
	f.BoolVarP(&o.recursive, "recursive", "r", false, "include the workflows that the run called, and show the run in each line")
	f.StringVar(&o.from, "from", "", "skip lines that were stored before `TIME`: 30m ago, 18:30, yesterday, '2026-12-24 18:30', or milliseconds since 1970")
	f.StringVar(&o.level, "level", "", "show only lines of this `LEVEL` or above: "+strings.Join(runs.LevelNames, ", "))
	f.StringVar(&o.grep, "grep", "", "show only lines that match this `RE2` regular expression; (?i) ignores case. Values are matched as JSON, and text as displayed, without color codes")
	f.IntVarP(&o.tail, "tail", "n", 0, "show only the newest `N` lines and, with --follow, the lines that come after them")
	f.StringVar(&o.color, "color", "", "`WHEN` to show colors: always, or never, which strips the color codes. By default, colors are shown on a terminal, and files and pipes get the codes as \\x1b[31m")
	o.selection.AddFlags(f)
	f.StringVar(&o.before, "before", "", "continue a search of many runs after this `CURSOR`, which it has printed")
}

// parseLevel parses a level name, ignoring case. An empty name means the lowest level.
func parseLevel(name string) (int, error) {
	if name == "" {
		return 0, nil
	}
	for i, known := range runs.LevelNames {
		if strings.EqualFold(name, known) {
			return i, nil
		}
	}
	if strings.EqualFold(name, "warn") {
		return 4, nil
	}
	return 0, fmt.Errorf("invalid --level '%s': use one of %s", name, strings.Join(runs.LevelNames, ", "))
}

// ParseLogsFrom parses --from. It also accepts small millisecond timestamps, because scripts start
// at 0.
func ParseLogsFrom(text string, now time.Time) (int64, error) {
	at, err := human.ParsePast(text, now)
	if ms, parseErr := strconv.ParseInt(text, 10, 64); parseErr == nil && (err != nil || ms == 0) {
		return ms, nil
	}
	return at, err
}

// logDocument is the JSON output of 'coflux logs'. Its fields are declared in output order.
type logDocument struct {
	Logs   []logLine `json:"logs"`
	Cursor string    `json:"cursor"`
}

type logLine struct {
	ExecutionID string                     `json:"executionId"`
	WorkspaceID string                     `json:"workspaceId"`
	Timestamp   int64                      `json:"timestamp"`
	Level       int                        `json:"level"`
	Template    string                     `json:"template"`
	Values      map[string]json.RawMessage `json:"values"`
}

func (o *LogsOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if err := o.checkArguments(len(args) > 0); err != nil {
		return err
	}
	level, err := parseLevel(o.level)
	if err != nil {
		return err
	}
	from, err := ParseLogsFrom(o.from, a.Now())
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	color, formatText, err := o.textStyle(a)
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	p := &logPrinter{out: a.Stdout, color: color, formatText: formatText, client: c, inline: o.recursive, docs: map[string]*client.Run{},
		load: func(ctx context.Context, run string) (*client.Run, error) {
			d, err := c.Run(ctx, workspace, run)
			return &d.Value, err
		}}
	if len(args) == 0 {
		return o.search(ctx, a, workspace, level, p)
	}
	if _, err := runs.ParseExecution(args[0]); strings.Contains(args[0], "/") {
		return err
	}
	run, part, hasStep := strings.Cut(args[0], ":")
	doc, err := p.load(ctx, run)
	if err != nil {
		return fmt.Errorf("failed to get run: %w", err)
	}
	p.docs[run] = doc
	if o.follow {
		cli.DiscoverNodes(ctx, c)
	}
	q := client.LogQuery{Run: run, Workspaces: []string{workspace}, From: from, Level: level, Grep: o.grep, Patience: searchProgressInterval}
	if hasStep {
		args = []string{run, run + ":" + part}
	}
	if len(args) == 2 {
		if q.Execution, err = checkLogFilter(run, args[1], doc); err != nil {
			return err
		}
	}
	switch {
	case o.recursive && q.Execution != "":
		return errors.New("--recursive applies to a whole run: omit either the flag or the step")
	case o.tail < 0 || o.tail > maxTail:
		return fmt.Errorf("--tail must be a number from 1 to %d", maxTail)
	case o.recursive && o.tail > 0:
		return errors.New("--tail applies to a single run: omit --recursive")
	case o.tail > 0:
		if err := o.printTail(ctx, a, c, q, p); err != nil || o.follow || a.JSON() || o.grep != "" {
			return err
		}
		return printFinalFailure(a.Stdout, doc, args[len(args)-1])
	case o.recursive:
		err = o.printTree(ctx, a, &logTree{client: c, workspace: workspace, query: q, runs: map[string]*runLog{}}, p)
	case o.follow && a.JSON():
		err = c.FollowLogs(ctx, q, func(page client.LogPage) error { return printCompact(a.Stdout, page.Logs) })
	case o.follow:
		err = c.FollowLogs(ctx, q, func(page client.LogPage) error { return p.print(ctx, page.Logs) })
	default:
		if err := o.printOnce(ctx, a, c, q, p); err != nil || a.JSON() || o.grep != "" {
			return err
		}
		return printFinalFailure(a.Stdout, doc, args[len(args)-1])
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// printFinalFailure prints the failure that ended a run or a step, if any. Without it, the log
// would end with whatever was printed last.
func printFinalFailure(w io.Writer, doc *client.Run, id string) error {
	e, err := runs.ParseExecution(id)
	if err != nil {
		return err
	}
	if x, err := e.Find(doc); err == nil && runview.State(x) == "failed" {
		fmt.Fprintln(w, cli.Printable(runs.FormatFailure(x.Result)))
	}
	return nil
}

// printTree prints the lines of a run and of the workflows that it called.
func (o *LogsOptions) printTree(ctx context.Context, a *cli.App, t *logTree, p *logPrinter) error {
	if _, err := t.discover(ctx, t.query.Run); err != nil {
		return err
	}
	show := func(entries []client.LogEntry) error { return p.print(ctx, entries) }
	all := logDocument{Logs: []logLine{}}
	switch {
	case a.JSON() && o.follow:
		show = func(entries []client.LogEntry) error { return printCompact(a.Stdout, entries) }
	case a.JSON():
		show = func(entries []client.LogEntry) error {
			l, err := jsonLine(entries[0])
			all.Logs = append(all.Logs, l)
			return err
		}
	}
	if err := t.read(ctx, show); err != nil {
		return err
	}
	switch {
	case o.follow:
		return t.follow(ctx, t.query.Run, show)
	case a.JSON():
		return a.PrintJSONValue(all)
	}
	return nil
}

func jsonLine(e client.LogEntry) (logLine, error) {
	l := logLine{ExecutionID: e.ExecutionID, WorkspaceID: e.WorkspaceID, Timestamp: e.Timestamp, Level: e.Level,
		Values: map[string]json.RawMessage{}}
	if e.Template != nil {
		l.Template = *e.Template
	}
	for k, v := range e.Values {
		if v.References == nil {
			v.References = []client.Reference{}
		}
		b, err := json.Marshal(v)
		if err != nil {
			return l, err
		}
		l.Values[k] = b
	}
	return l, nil
}

func printCompact(w io.Writer, entries []client.LogEntry) error {
	for _, e := range entries {
		l, err := jsonLine(e)
		if err != nil {
			return err
		}
		b, err := json.Marshal(l)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s\n", b); err != nil {
			return err
		}
	}
	return nil
}

// checkLogFilter returns the ID of the step or execution that filter specifies, if it exists in the
// run.
func checkLogFilter(run, filter string, doc *client.Run) (string, error) {
	e, err := runs.ParseExecution(filter)
	if err != nil || e.Step == 0 && e.Task == "" || e.Run != run {
		return "", fmt.Errorf("%q is not part of run %s: use %s:STEP or %s:STEP:ATTEMPT", filter, run, run, run)
	}
	if err := e.ResolveStep(doc); err != nil {
		return "", err
	}
	id := e.StepID()
	step := doc.Steps[id]
	if step == nil {
		return "", fmt.Errorf("step %q not found in run", id)
	}
	if e.Attempt > 0 && step.Executions[fmt.Sprint(e.Attempt)] == nil {
		return "", fmt.Errorf("attempt %d not found for step %q", e.Attempt, id)
	}
	if e.Attempt > 0 {
		id += ":" + strconv.Itoa(e.Attempt)
	}
	return id, nil
}

// logPrinter prints entries as text, with a heading whenever the date changes. The execution is
// shown either as a heading or in each line.
type logPrinter struct {
	out               io.Writer
	color             bool
	formatText        func(string) string // prepares an entry's text for display
	client            *client.Client
	inline            bool
	docs              map[string]*client.Run // by id
	load              func(ctx context.Context, run string) (*client.Run, error)
	date, executionID string
}

func (p *logPrinter) print(ctx context.Context, entries []client.LogEntry) error {
	for _, e := range entries {
		at := time.UnixMilli(e.Timestamp)
		if d := at.Format("2006-01-02 MST"); d != p.date {
			p.date = d
			fmt.Fprintln(p.out, term.Line{term.Dim("-- " + d + " --")}.Render(0, p.color))
		}
		if e.ExecutionID != p.executionID && !p.inline {
			p.executionID = e.ExecutionID
			fmt.Fprintln(p.out, term.Line{term.Bold(p.title(ctx, e.ExecutionID))}.Render(0, p.color))
		}
		text, err := runs.FormatLogEntry(ctx, p.client, e)
		if err != nil {
			return err
		}
		level := runs.Level{Name: fmt.Sprint(e.Level), Style: term.StylePlain}
		if e.Level >= 0 && e.Level < len(runs.Levels) {
			level = runs.Levels[e.Level]
		}
		mark := term.Plain(fmt.Sprintf("%-6s ", level.Name))
		if p.color {
			mark = term.Span{Style: level.Style, Text: "● "}
		}
		head := term.Line{term.Dim(at.Format("15:04:05.000") + " "), mark}.Render(0, p.color)
		if p.inline {
			run, _, _ := strings.Cut(e.ExecutionID, ":")
			head += term.Line{term.Dim(run + " " + p.title(ctx, e.ExecutionID) + " │ ")}.Render(0, p.color)
		}
		if _, err := fmt.Fprintln(p.out, head+p.formatText(text)); err != nil {
			return err
		}
	}
	return nil
}

// title returns "module/target step:attempt". It reloads the run if the step is newer than the
// cached document.
func (p *logPrinter) title(ctx context.Context, id string) string {
	e, err := runs.ParseExecution(id)
	if err != nil {
		return id
	}
	stepID := fmt.Sprintf("%s:%d", e.Run, e.Step)
	if doc := p.docs[e.Run]; doc == nil || doc.Steps[stepID] == nil {
		if doc, err := p.load(ctx, e.Run); err == nil {
			p.docs[e.Run] = doc
		}
	}
	if doc := p.docs[e.Run]; doc != nil && doc.Steps[stepID] != nil {
		s := doc.Steps[stepID]
		return fmt.Sprintf("%s/%s %d:%d", s.Module, s.Target, e.Step, e.Attempt)
	}
	return id
}
