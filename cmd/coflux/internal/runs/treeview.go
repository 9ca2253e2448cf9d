package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// LiveRun holds the live data that is shown in addition to the steps of a run: its progress, its
// questions and, optionally, its output.
type LiveRun struct {
	progress  *runview.Progress
	Questions *Questions
	Output    *RunOutput // may be nil
}

// Follow starts following a run until stop is called.
func Follow(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, output *RunOutput) (l *LiveRun, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	l = &LiveRun{Questions: NewQuestions(a, c), Output: output}
	var waitProgress func()
	l.progress, waitProgress = runview.FollowProgress(ctx, c, workspace, run)
	stopQuestions := l.Questions.follow(ctx, workspace, run)
	if output != nil {
		output.Follow(ctx)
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

// TreeView redraws the steps in place, with the run's output above them and open questions below.
// If ReadLine is set, it prompts for answers interactively.
type TreeView struct {
	run      string
	Live     *LiveRun
	Screen   *term.Screen
	readLine func() (string, error) // returns the next line typed

	Prompting *question // the question being prompted for; redrawing is paused meanwhile
	Typed     chan TypedLine
	skipped   map[string]bool // questions that the user left unanswered
}

type TypedLine struct {
	Text string
	Err  error
}

func (v *TreeView) Update(*client.Run, []string) {}

func (v *TreeView) Tick(doc *client.Run, now time.Time) {
	if v.Prompting != nil && !v.checkPrompt() {
		return
	}
	v.Print(doc)
	v.Screen.Draw(append(runview.Tree(v.run, doc, now, v.Live.progress), v.Live.Questions.lines()...))
	if v.readLine != nil {
		v.promptNext()
	}
}

// Print writes the output that the run has produced since the last call.
func (v *TreeView) Print(doc *client.Run) {
	if v.Live.Output == nil {
		return
	}
	var lines []term.Line
	for _, l := range v.Live.Output.Take() {
		if v.Screen.Plain {
			lines = append(lines, l.Line(doc))
		} else {
			lines = append(lines, l.colored(doc))
		}
	}
	v.Screen.Print(lines)
}

func (v *TreeView) Finish(doc *client.Run, now time.Time) {
	if v.Prompting != nil {
		v.Screen.Keep(false)
	}
	if v.Live.Output != nil {
		if err := v.Live.Output.Read(context.Background(), func() { v.Print(doc) }); err != nil {
			v.Screen.Print([]term.Line{{term.Plain(MissingOutputWarning(v.run, err))}})
		}
	}
	width, _ := v.Screen.Size()
	v.Screen.Finish(term.Wrap(runview.Tree(v.run, doc, now, v.Live.progress), width))
}

// promptNext prompts for the first question that the user has not skipped.
func (v *TreeView) promptNext() {
	open := v.Live.Questions.All()
	i := slices.IndexFunc(open, func(q question) bool { return !v.skipped[q.ID] })
	if i < 0 {
		return
	}
	v.Prompting = &open[i]
	v.Screen.Prompt(fmt.Sprintf("  Your answer (%s; Enter leaves it open): ", v.Prompting.answerSchema.choices()))
	if v.Typed == nil { // otherwise a read is still pending from a question answered elsewhere
		v.Typed = make(chan TypedLine, 1)
		go func(out chan<- TypedLine) {
			text, err := v.readLine()
			out <- TypedLine{text, err}
		}(v.Typed)
	}
}

// checkPrompt reports whether the current prompt has finished, and submits the typed answer, if
// any.
func (v *TreeView) checkPrompt() bool {
	q := *v.Prompting
	select {
	case l := <-v.Typed:
		v.Prompting, v.Typed = nil, nil
		v.Screen.Keep(l.Err == nil)
		switch text := strings.TrimSpace(l.Text); {
		case l.Err != nil:
			v.readLine = nil // end of input
		case text == "":
			v.skipped[q.ID] = true
		default:
			v.Screen.Print(v.Live.Questions.respond(q, text))
		}
		return true
	default:
	}
	if slices.ContainsFunc(v.Live.Questions.All(), func(o question) bool { return o.ID == q.ID }) {
		return false
	}
	v.Prompting = nil
	v.Screen.Keep(false)
	return true
}
