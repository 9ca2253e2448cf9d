package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// newDevView returns a view that shows the steps as a live tree on a terminal, and as lines
// otherwise. Both include the run's output.
func newDevView(a *app, out io.Writer, run string, live *liveRun) runView {
	if a.stdoutTTY && !a.json() {
		return a.newTreeView(run, live)
	}
	return &devLineView{run: run, out: out, live: live, start: a.now(), printed: map[string]string{}}
}

// devLineView prints a line when a step starts and when it ends, and each line of output.
type devLineView struct {
	run     string
	out     io.Writer
	live    *liveRun
	start   time.Time
	printed map[string]string // last state printed, by execution ID, question ID or queue reason
}

func (v *devLineView) update(doc *client.Run, _ []string) {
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

func (v *devLineView) tick(doc *client.Run, now time.Time) {
	v.printOutput(doc)
	for _, q := range v.live.questions.all() {
		if v.printed[q.id] == "" {
			v.printed[q.id] = "asked"
			fmt.Fprintln(v.out, printable(v.live.questions.text(q)))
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

func (v *devLineView) finish(doc *client.Run, _ time.Time) {
	if err := v.live.output.read(context.Background(), func() { v.printOutput(doc) }); err != nil {
		fmt.Fprintln(v.out, missingOutputWarning(v.live.output.query.Run, err))
	}
}

func (v *devLineView) printOutput(doc *client.Run) {
	for _, l := range v.live.output.take() {
		fmt.Fprintln(v.out, l.line(doc).Render(0, false))
	}
}
