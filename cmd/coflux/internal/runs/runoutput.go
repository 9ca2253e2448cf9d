package runs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// RunOutput buffers a run's log and print output until it is displayed.
type RunOutput struct {
	client *client.Client
	Shown  string          // a warning that has been printed already, and is omitted
	stop   func()          // stops follow; nil if follow was not called
	mu     sync.Mutex      // guards the fields below
	Query  client.LogQuery // fetches the lines after those already read
	lines  []outputLine    // not yet returned by take
	// warnings are those of the finished workflow, and logged the warnings among its lines.
	warnings []string
	logged   map[string]bool
}

// outputLine is one line that an execution logged or printed.
type outputLine struct {
	execution string
	level     int
	text      string
}

func NewOutput(c *client.Client, workspace, run string) *RunOutput {
	return &RunOutput{client: c, logged: map[string]bool{}, Query: client.LogQuery{Run: run, Workspaces: []string{workspace}}}
}

// Follow reads new lines until stop is called or ctx is done. A failure to follow the log does not
// affect the run's outcome.
func (o *RunOutput) Follow(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = o.client.FollowLogs(ctx, o.Query, func(page client.LogPage) error { return o.add(ctx, page) })
	}()
	o.stop = func() {
		cancel()
		<-done
	}
}

func (o *RunOutput) add(ctx context.Context, page client.LogPage) error {
	lines := make([]outputLine, 0, len(page.Logs))
	for _, e := range page.Logs {
		text, err := FormatLogEntry(ctx, o.client, e)
		if err != nil {
			return err
		}
		if o.Shown == "" || text != o.Shown {
			lines = append(lines, outputLine{e.ExecutionID, e.Level, text})
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = append(o.lines, lines...)
	for _, l := range lines {
		if l.level == slices.Index(LevelNames, "warning") && len(o.logged) < maxLoggedWarnings {
			o.logged[l.text] = true
		}
	}
	if page.Cursor != nil {
		o.Query.After = *page.Cursor
	}
	return nil
}

// maxLoggedWarnings limits the memory that is spent on not printing a warning twice.
const maxLoggedWarnings = 1000

// PrintUnloggedWarnings prints the warnings of a finished workflow that its output has not shown.
func PrintUnloggedWarnings(a *cli.App, o *RunOutput) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, text := range o.warnings {
		if text != o.Shown && !o.logged[text] {
			a.Logf("warning: %s", cli.Printable(text))
		}
	}
}

// outputTimeout is how long the command waits for the next page of a run's output before it shows
// the outcome.
const outputTimeout = 15 * time.Second

// Read stops following, fetches the remaining lines, and calls onPage, if not nil, after each page.
// An execution's output is stored before its result, but the followed stream may lag behind. The
// error explains why lines may be missing.
func (o *RunOutput) Read(ctx context.Context, onPage func()) error {
	if o.stop != nil {
		o.stop()
	}
	for {
		o.mu.Lock()
		q := o.Query
		o.mu.Unlock()
		more, err := o.readPage(ctx, q)
		if onPage != nil {
			onPage()
		}
		if err != nil || !more {
			return err
		}
	}
}

// MissingOutputWarning returns the warning that some of a run's output was not shown.
func MissingOutputWarning(run string, err error) string {
	return fmt.Sprintf("some output lines are missing because the node did not send them: %v. 'coflux logs %s' shows the full output", err, run)
}

func (o *RunOutput) readPage(ctx context.Context, q client.LogQuery) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	page, err := o.client.Logs(ctx, q)
	if err != nil || len(page.Value.Logs) == 0 {
		return false, err
	}
	return page.Value.Cursor != nil, o.add(ctx, page.Value)
}

// Take removes and returns the lines that have not been shown yet.
func (o *RunOutput) Take() []outputLine {
	o.mu.Lock()
	defer o.mu.Unlock()
	lines := o.lines
	o.lines = nil
	return lines
}

// Line renders a line of output, prefixed with its execution.
func (l outputLine) Line(doc *client.Run) term.Line {
	style := term.StylePlain
	if l.level >= 0 && l.level < len(Levels) {
		style = Levels[l.level].Style
	}
	return term.Line{term.Dim("  " + l.label(doc) + " │ "), {Style: style, Text: l.text}}
}

// colored is like line, but preserves the colors in the text, for a terminal.
func (l outputLine) colored(doc *client.Run) term.Line {
	out := l.Line(doc)
	last := out[len(out)-1]
	out = out[:len(out)-1]
	for _, p := range escape.Parts(last.Text) {
		out = append(out, term.Span{Style: cmp.Or(p.Style, last.Style), Text: p.Text})
	}
	return out
}

// label returns "step:attempt target".
func (l outputLine) label(doc *client.Run) string {
	e, err := ParseExecution(l.execution)
	if err != nil {
		return l.execution
	}
	name := fmt.Sprintf("%d:%d", e.Step, e.Attempt)
	if s := doc.Steps[fmt.Sprintf("%s:%d", e.Run, e.Step)]; s != nil {
		name += " " + s.Target
	}
	return name
}
