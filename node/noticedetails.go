package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// detailed is how many failed runs of a notice get the lines that they printed last, lastLines how many each, and lineWidth how long.
	detailed, lastLines, lineWidth = 5, 10, 300
	// linesPatience is how long a notice waits for these lines.
	linesPatience = 3 * time.Second
)

// withDetails adds to a notice what people need to understand a failure: the page of the run, the call that has failed, and what it printed last.
func (n *Node) withDetails(ctx context.Context, content []byte) []byte {
	var notice scheduler.NoticeContent
	if json.Unmarshal(content, &notice) != nil {
		return content // the receiver says what is wrong with it
	}
	ctx, cancel := context.WithTimeout(ctx, linesPatience)
	defer cancel()
	view, failed := n.store.View(), 0
	for i := range notice.Events {
		e := &notice.Events[i]
		if e.Run == "" {
			continue
		}
		e.Link = n.pageOf(e.Run, e.Workspace)
		if e.Kind != scheduler.AlertFailed || failed == detailed {
			continue
		}
		failed++
		if origin := scheduler.Origin(view, e.Run); origin != nil {
			e.Call = callText(view, origin)
			e.Output = strings.Join(n.printedLast(ctx, origin), "\n")
		}
	}
	text, err := json.Marshal(notice)
	if err != nil {
		return content
	}
	return text
}

// pageOf is the address of the page about a run.
func (n *Node) pageOf(run, workspace string) string {
	base := n.URL()
	if names := n.cfg.AllowHosts; len(n.cfg.BehindProxy) > 0 && len(names) > 0 {
		base = "https://" + names[0]
	}
	return base + "/#/run/" + url.PathEscape(run) + "?" + url.Values{"workspace": {workspace}}.Encode()
}

// callText writes the call of an execution with the arguments that are short texts, numbers, dates, paths and the like, as in read("b.csv"), and its step. Notices leave the mesh, so
// they have neither dicts nor shell commands, in which there may be passwords.
func callText(v *state.View, e *state.Execution) string {
	step := v.Step(state.StepID{Run: e.Run, Number: e.Step})
	if step == nil {
		return ""
	}
	var arguments []string
	for i := range step.Arguments {
		text := "…"
		if e.Module != "coflux.shell" {
			text = preview.Scalar(&step.Arguments[i])
		}
		arguments = append(arguments, text)
	}
	return fmt.Sprintf("%s(%s), step %s:%d", e.Target, strings.Join(arguments, ", "), e.Run, e.Step)
}

// printedLast gives the newest lines of an execution's log, as far as they can be read in time.
func (n *Node) printedLast(ctx context.Context, e *state.Execution) (lines []string) {
	page, err := n.logs.Query(ctx, journal.Query{RunID: e.Run, ExecutionID: e.ID().String(), Last: lastLines})
	if err != nil {
		n.log.Warn("a notice goes without the last lines of its run", "run", e.Run, "error", err)
		return nil
	}
	for _, entry := range page.Entries[max(0, len(page.Entries)-lastLines):] {
		line := []rune(strings.ReplaceAll(journal.Text(entry), "\n", " "))
		if len(line) > lineWidth {
			line = append(line[:lineWidth-1], '…')
		}
		lines = append(lines, string(line))
	}
	return lines
}
