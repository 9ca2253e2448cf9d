package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// liveRun is what is followed of a run besides its steps: progress, questions, and what it prints unless that is not wanted.
type liveRun struct {
	progress  *runview.Progress
	questions *questions
	output    *output // may be nil
}

// follow begins to follow a run; stop ends it.
func (a *app) follow(ctx context.Context, c *client.Client, workspace, run string, output *output) (l *liveRun, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l = &liveRun{questions: a.newQuestions(c), output: output}
	var ended func()
	l.progress, ended = runview.FollowProgress(ctx, c, workspace, run)
	answered := l.questions.follow(ctx, workspace, run)
	if output != nil {
		output.follow(ctx)
	}
	return l, func() {
		cancel()
		ended()
		answered()
		if output != nil {
			output.stop()
		}
	}
}

// treeView redraws the steps in place, with the open questions below them; what the run prints goes above. If readLine is set, it asks the
// questions there and then.
type treeView struct {
	run      string
	live     *liveRun
	screen   *term.Screen
	readLine func() (string, error) // gives a line that is typed from now on

	asking *question // stands on the terminal, which is not redrawn meanwhile
	typed  chan typedLine
	later  map[string]bool // questions that the person left open
}

type typedLine struct {
	text string
	err  error
}

func (v *treeView) update(*client.Run, []string) {}

func (v *treeView) tick(doc *client.Run, now time.Time) {
	if v.asking != nil && !v.answered() {
		return
	}
	v.print(doc)
	v.screen.Draw(append(runview.Tree(v.run, doc, now, v.live.progress), v.live.questions.lines()...))
	if v.readLine != nil {
		v.ask()
	}
}

// print writes what the run has printed since it last did.
func (v *treeView) print(doc *client.Run) {
	if v.live.output == nil {
		return
	}
	var lines []term.Line
	for _, l := range v.live.output.take() {
		if v.screen.Plain {
			lines = append(lines, l.line(doc))
		} else {
			lines = append(lines, l.coloured(doc))
		}
	}
	v.screen.Print(lines)
}

func (v *treeView) finish(doc *client.Run, now time.Time) {
	if v.asking != nil {
		v.screen.Keep(false)
	}
	if v.live.output != nil {
		if err := v.live.output.read(context.Background(), func() { v.print(doc) }); err != nil {
			v.screen.Print([]term.Line{{term.Plain(missingOutputWarning(v.run, err))}})
		}
	}
	width, _ := v.screen.Size()
	v.screen.Finish(term.Wrap(runview.Tree(v.run, doc, now, v.live.progress), width))
}

// ask puts the first question that was not left open on the terminal.
func (v *treeView) ask() {
	open := v.live.questions.all()
	i := slices.IndexFunc(open, func(q question) bool { return !v.later[q.id] })
	if i < 0 {
		return
	}
	v.asking = &open[i]
	v.screen.Prompt(fmt.Sprintf("  Your answer (%s; Enter leaves it open): ", v.asking.form.choices()))
	if v.typed == nil { // else the line for a question that was answered elsewhere is still awaited
		v.typed = make(chan typedLine, 1)
		go func(to chan<- typedLine) {
			text, err := v.readLine()
			to <- typedLine{text, err}
		}(v.typed)
	}
}

// answered tells whether the question on the terminal is over, and hands the answer on that was typed.
func (v *treeView) answered() bool {
	q := *v.asking
	select {
	case l := <-v.typed:
		v.asking, v.typed = nil, nil
		v.screen.Keep(l.err == nil)
		switch text := strings.TrimSpace(l.text); {
		case l.err != nil:
			v.readLine = nil // the input has ended
		case text == "":
			v.later[q.id] = true
		default:
			v.screen.Print(v.live.questions.respond(q, text))
		}
		return true
	default:
	}
	if slices.ContainsFunc(v.live.questions.all(), func(o question) bool { return o.id == q.id }) {
		return false
	}
	v.asking = nil
	v.screen.Keep(false)
	return true
}
