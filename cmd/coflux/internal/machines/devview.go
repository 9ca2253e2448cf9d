package machines

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// newDevView returns a view that shows the steps as a live tree on a terminal, and as lines
// otherwise. Both include the run's output.
func newDevView(a *cli.App, out io.Writer, run string, live *runs.LiveRun) runs.RunView {
	if a.StdoutTTY && !a.JSON() {
		return runs.NewTreeView(a, run, live)
	}
	return &devLineView{run: run, out: out, live: live, start: a.Now(), printed: map[string]string{}}
}

// devLineView prints a line when a step starts and when it ends, and each line of output.
type devLineView struct {
	run     string
	out     io.Writer
	live    *runs.LiveRun
	start   time.Time
	printed map[string]string // last state printed, by execution ID, question ID or queue reason
}

func (v *devLineView) Update(doc *client.Run, _ []string) {
	v.printOutput(doc)
	ids := runview.SortedSteps(doc)
	slices.SortStableFunc(ids, func(x, y string) int { return cmp.Compare(lastChange(doc.Steps[x]), lastChange(doc.Steps[y])) })
	for _, id := range ids {
		s := doc.Steps[id]
		latest, _ := s.Latest()
		for attempt := 1; attempt <= latest; attempt++ { // a retry arrives together with the preceding failure
			if e := s.Executions[strconv.Itoa(attempt)]; e != nil {
				v.printAttempt(s, attempt, e)
			}
		}
	}
}

// printAttempt prints the state of an attempt, unless it was already printed.
func (v *devLineView) printAttempt(s *client.Step, attempt int, e *client.Execution) {
	state := runview.State(e)
	label := map[string]string{"running": "started", "done": "done", "failed": "failed"}[state]
	if state == "continued" {
		label = e.Result.Type
	}
	if label == "" || v.printed[e.ExecutionID] == state {
		return
	}
	v.printed[e.ExecutionID] = state
	l := term.Line{term.Plain(fmt.Sprintf("%8s  %d:%d %s/%s  %s", human.FormatElapsed(time.Since(v.start)), s.StepNumber, attempt, s.Module, s.Target, label))}
	if e.Node != nil {
		l = append(l, term.Plain(" on "+*e.Node))
	}
	if d, ok := runview.Elapsed(e, time.Now()); ok && state != "running" {
		l = append(l, term.Plain(" in "+human.FormatElapsed(d)))
	}
	if state == "failed" {
		if note := runview.ResultNote(e.Result); note != "" {
			l = append(l, term.Plain("  "+note))
		}
		if e.Result.Retry != nil {
			l = append(l, term.Plain(", will be retried"))
		}
	}
	fmt.Fprintln(v.out, l.Render(0, false))
}

// lastChange returns the time at which the latest attempt ended, or else at which it started.
func lastChange(s *client.Step) int64 {
	switch _, e := s.Latest(); {
	case e == nil:
	case e.CompletedAt != nil:
		return *e.CompletedAt
	case e.AssignedAt != nil:
		return *e.AssignedAt
	}
	return 0
}

func (v *devLineView) Tick(doc *client.Run, now time.Time) {
	v.printOutput(doc)
	for _, q := range v.live.Questions.All() {
		if v.printed[q.ID] == "" {
			v.printed[q.ID] = "asked"
			fmt.Fprintln(v.out, cli.Printable(v.live.Questions.Text(q)))
		}
	}
	for _, id := range runview.SortedSteps(doc) {
		s := doc.Steps[id]
		attempt, e := s.Latest()
		if !runview.Stuck(e, now) || v.printed[e.Reason] != "" {
			continue
		}
		v.printed[e.Reason] = "queued" // print each reason once, however many steps share it
		l := term.Line{term.Plain(fmt.Sprintf("%8s  %d:%d %s/%s  queued: %s", human.FormatElapsed(time.Since(v.start)), s.StepNumber, attempt, s.Module, s.Target, e.Reason))}
		fmt.Fprintln(v.out, l.Render(0, false))
	}
}

func (v *devLineView) Finish(doc *client.Run, _ time.Time) {
	if err := v.live.Output.Read(context.Background(), func() { v.printOutput(doc) }); err != nil {
		fmt.Fprintln(v.out, runs.MissingOutputWarning(v.live.Output.Query.Run, err))
	}
}

func (v *devLineView) printOutput(doc *client.Run) {
	for _, l := range v.live.Output.Take() {
		fmt.Fprintln(v.out, l.Line(doc).Render(0, false))
	}
}
