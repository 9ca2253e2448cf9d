package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// runOutput buffers a run's log and print output until it is displayed.
type runOutput struct {
	client *client.Client
	shown  string          // a warning that has been printed already, and is omitted
	stop   func()          // stops follow; nil if follow was not called
	mu     sync.Mutex      // guards the fields below
	query  client.LogQuery // fetches the lines after those already read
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

func newOutput(c *client.Client, workspace, run string) *runOutput {
	return &runOutput{client: c, logged: map[string]bool{}, query: client.LogQuery{Run: run, Workspaces: []string{workspace}}}
}

// follow reads new lines until stop is called or ctx is done. A failure to follow the log does not
// affect the run's outcome.
func (o *runOutput) follow(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = o.client.FollowLogs(ctx, o.query, func(page client.LogPage) error { return o.add(ctx, page) })
	}()
	o.stop = func() {
		cancel()
		<-done
	}
}

func (o *runOutput) add(ctx context.Context, page client.LogPage) error {
	lines := make([]outputLine, 0, len(page.Logs))
	for _, e := range page.Logs {
		text, err := formatLogEntry(ctx, o.client, e)
		if err != nil {
			return err
		}
		if o.shown == "" || text != o.shown {
			lines = append(lines, outputLine{e.ExecutionID, e.Level, text})
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = append(o.lines, lines...)
	for _, l := range lines {
		if l.level == slices.Index(levelNames, "warning") && len(o.logged) < maxLoggedWarnings {
			o.logged[l.text] = true
		}
	}
	if page.Cursor != nil {
		o.query.After = *page.Cursor
	}
	return nil
}

// maxLoggedWarnings limits the memory that is spent on not printing a warning twice.
const maxLoggedWarnings = 1000

// printUnloggedWarnings prints the warnings of a finished workflow that its output has not shown.
func (a *app) printUnloggedWarnings(o *runOutput) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, text := range o.warnings {
		if text != o.shown && !o.logged[text] {
			a.logf("warning: %s", printable(text))
		}
	}
}

// outputTimeout is how long the command waits for the next page of a run's output before it shows
// the outcome.
const outputTimeout = 15 * time.Second

// read stops following, fetches the remaining lines, and calls onPage, if not nil, after each page.
// An execution's output is stored before its result, but the followed stream may lag behind. The
// error explains why lines may be missing.
func (o *runOutput) read(ctx context.Context, onPage func()) error {
	if o.stop != nil {
		o.stop()
	}
	for {
		o.mu.Lock()
		q := o.query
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

// missingOutputWarning returns the warning that some of a run's output was not shown.
func missingOutputWarning(run string, err error) string {
	return fmt.Sprintf("some output lines are missing because the node did not send them: %v. 'coflux logs %s' shows the full output", err, run)
}

func (o *runOutput) readPage(ctx context.Context, q client.LogQuery) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, outputTimeout)
	defer cancel()
	page, err := o.client.Logs(ctx, q)
	if err != nil || len(page.Value.Logs) == 0 {
		return false, err
	}
	return page.Value.Cursor != nil, o.add(ctx, page.Value)
}

// take removes and returns the lines that have not been shown yet.
func (o *runOutput) take() []outputLine {
	o.mu.Lock()
	defer o.mu.Unlock()
	lines := o.lines
	o.lines = nil
	return lines
}

// line renders a line of output, prefixed with its execution.
func (l outputLine) line(doc *client.Run) term.Line {
	style := term.StylePlain
	if l.level >= 0 && l.level < len(levels) {
		style = levels[l.level].style
	}
	return term.Line{term.Dim("  " + l.label(doc) + " │ "), {Style: style, Text: l.text}}
}

// colored is like line, but preserves the colors in the text, for a terminal.
func (l outputLine) colored(doc *client.Run) term.Line {
	out := l.line(doc)
	last := out[len(out)-1]
	out = out[:len(out)-1]
	for _, p := range escape.Parts(last.Text) {
		out = append(out, term.Span{Style: cmp.Or(p.Style, last.Style), Text: p.Text})
	}
	return out
}

// label returns "step:attempt target".
func (l outputLine) label(doc *client.Run) string {
	e, err := parseExecution(l.execution)
	if err != nil {
		return l.execution
	}
	name := fmt.Sprintf("%d:%d", e.step, e.attempt)
	if s := doc.Steps[fmt.Sprintf("%s:%d", e.run, e.step)]; s != nil {
		name += " " + s.Target
	}
	return name
}
