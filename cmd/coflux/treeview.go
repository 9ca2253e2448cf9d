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

// liveRun holds the live data that is shown in addition to the steps of a run: its progress, its
// questions and, optionally, its output.
type liveRun struct {
	progress  *runview.Progress
	questions *questions
	output    *runOutput // may be nil
}

// follow starts following a run until stop is called.
func (a *app) follow(ctx context.Context, c *client.Client, workspace, run string, output *runOutput) (l *liveRun, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l = &liveRun{questions: a.newQuestions(c), output: output}
	var waitProgress func()
	l.progress, waitProgress = runview.FollowProgress(ctx, c, workspace, run)
	stopQuestions := l.questions.follow(ctx, workspace, run)
	if output != nil {
		output.follow(ctx)
	}
	return l, func() {
		cancel()
		waitProgress()
		stopQuestions()
		if output != nil {
			output.stop()
		}
	}
}

// treeView redraws the steps in place, with the run's output above them and open questions below.
// If readLine is set, it prompts for answers interactively.
type treeView struct {
	run      string
	live     *liveRun
	screen   *term.Screen
	readLine func() (string, error) // returns the next line typed

	prompting *question // the question being prompted for; redrawing is paused meanwhile
	typed     chan typedLine
	skipped   map[string]bool // questions that the user left unanswered
}

type typedLine struct {
	text string
	err  error
}

func (v *treeView) update(*client.Run, []string) {}

func (v *treeView) tick(doc *client.Run, now time.Time) {
	if v.prompting != nil && !v.checkPrompt() {
		return
	}
	v.print(doc)
	v.screen.Draw(append(runview.Tree(v.run, doc, now, v.live.progress), v.live.questions.lines()...))
	if v.readLine != nil {
		v.promptNext()
	}
}

// print writes the output that the run has produced since the last call.
func (v *treeView) print(doc *client.Run) {
	if v.live.output == nil {
		return
	}
	var lines []term.Line
	for _, l := range v.live.output.take() {
		if v.screen.Plain {
			lines = append(lines, l.line(doc))
		} else {
			lines = append(lines, l.colored(doc))
		}
	}
	v.screen.Print(lines)
}

func (v *treeView) finish(doc *client.Run, now time.Time) {
	if v.prompting != nil {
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

// promptNext prompts for the first question that the user has not skipped.
func (v *treeView) promptNext() {
	open := v.live.questions.all()
	i := slices.IndexFunc(open, func(q question) bool { return !v.skipped[q.id] })
	if i < 0 {
		return
	}
	v.prompting = &open[i]
	v.screen.Prompt(fmt.Sprintf("  Your answer (%s; Enter leaves it open): ", v.prompting.answerSchema.choices()))
	if v.typed == nil { // otherwise a read is still pending from a question answered elsewhere
		v.typed = make(chan typedLine, 1)
		go func(out chan<- typedLine) {
			text, err := v.readLine()
			out <- typedLine{text, err}
		}(v.typed)
	}
}

// checkPrompt reports whether the current prompt has finished, and submits the typed answer, if
// any.
func (v *treeView) checkPrompt() bool {
	q := *v.prompting
	select {
	case l := <-v.typed:
		v.prompting, v.typed = nil, nil
		v.screen.Keep(l.err == nil)
		switch text := strings.TrimSpace(l.text); {
		case l.err != nil:
			v.readLine = nil // end of input
		case text == "":
			v.skipped[q.id] = true
		default:
			v.screen.Print(v.live.questions.respond(q, text))
		}
		return true
	default:
	}
	if slices.ContainsFunc(v.live.questions.all(), func(o question) bool { return o.id == q.id }) {
		return false
	}
	v.prompting = nil
	v.screen.Keep(false)
	return true
}
