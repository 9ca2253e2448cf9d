package main

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// output collects what a run logs and prints, until it is taken to be shown.
type output struct {
	client *client.Client
	stop   func()          // ends follow; nil if it was not called
	mu     sync.Mutex      // guards the rest
	query  client.LogQuery // for what comes behind the lines that were read
	lines  []outputLine    // that were not taken
}

// outputLine is one line that an execution logged or printed.
type outputLine struct {
	execution string
	level     int
	text      string
}

func newOutput(c *client.Client, workspace, run string) *output {
	return &output{client: c, query: client.LogQuery{Run: run, Workspaces: []string{workspace}}}
}

// follow reads what arrives until stop is called, or ctx ends. A log that cannot be followed leaves the run's outcome unharmed.
func (o *output) follow(ctx context.Context) {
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

func (o *output) add(ctx context.Context, page client.LogPage) error {
	lines := make([]outputLine, 0, len(page.Logs))
	for _, e := range page.Logs {
		text, err := formatLogEntry(ctx, o.client, e)
		if err != nil {
			return err
		}
		lines = append(lines, outputLine{e.ExecutionID, e.Level, text})
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = append(o.lines, lines...)
	if page.Cursor != nil {
		o.query.After = *page.Cursor
	}
	return nil
}

// outputPatience is how long the outcome of a run waits for the next part of its output.
const outputPatience = 15 * time.Second

// read reads what is there and was not read, and calls shown, if it is not nil, after each part. An execution's output is stored before its result, but
// a stream may be behind. It is over then. The error says why lines may be missing.
func (o *output) read(ctx context.Context, shown func()) error {
	if o.stop != nil {
		o.stop()
	}
	for {
		o.mu.Lock()
		q := o.query
		o.mu.Unlock()
		more, err := o.readPart(ctx, q)
		if shown != nil {
			shown()
		}
		if err != nil || !more {
			return err
		}
	}
}

// missingOutputWarning says that not all of a run's output was shown.
func missingOutputWarning(run string, err error) string {
	return fmt.Sprintf("lines of the output are missing here, because the node did not send them: %v. 'coflux logs %s' shows all", err, run)
}

func (o *output) readPart(ctx context.Context, q client.LogQuery) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, outputPatience)
	defer cancel()
	page, err := o.client.Logs(ctx, q)
	if err != nil || len(page.Value.Logs) == 0 {
		return false, err
	}
	return page.Value.Cursor != nil, o.add(ctx, page.Value)
}

// take gives the lines that were not shown yet.
func (o *output) take() []outputLine {
	o.mu.Lock()
	defer o.mu.Unlock()
	lines := o.lines
	o.lines = nil
	return lines
}

// line shows one line of output and whose it is.
func (l outputLine) line(doc *client.Run) term.Line {
	style := term.StylePlain
	if l.level >= 0 && l.level < len(levels) {
		style = levels[l.level].style
	}
	return term.Line{term.Dim("  " + l.whose(doc) + " │ "), {Style: style, Text: l.text}}
}

// coloured is line for a terminal that shows the colours of the text.
func (l outputLine) coloured(doc *client.Run) term.Line {
	out := l.line(doc)
	last := out[len(out)-1]
	out = out[:len(out)-1]
	for _, p := range escape.Parts(last.Text) {
		out = append(out, term.Span{Style: cmp.Or(p.Style, last.Style), Text: p.Text})
	}
	return out
}

// whose is "step:attempt target".
func (l outputLine) whose(doc *client.Run) string {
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
