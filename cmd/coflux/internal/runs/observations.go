package runs

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const ObservationsHelp = `
A step of a durable run records what it observes: the winner of a select, empty polls, failures,
the time, and the order of results in asyncio. When it resumes, it replays these observations. This
command lists the records, oldest first. Without a step, it shows the workflow's own observations.
`

// ListObservations shows what a durable step replays.
func ListObservations(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	e, err := ResolveRunOrStep(ctx, a, c, workspace, args[0])
	if err != nil {
		return err
	}
	doc, err := c.StepObservations(ctx, workspace, e.Run, strconv.Itoa(max(e.Step, 1)))
	switch {
	case err != nil:
		return fmt.Errorf("failed to get observations: %w", err)
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value.Observations) == 0:
		a.Logf("Nothing was recorded. Only steps of durable runs record observations.")
	}
	done := 0
	for _, o := range doc.Value.Observations {
		if o.Kind == "done" || o.Kind == "site" {
			done++
		} else {
			fmt.Fprintln(a.Stdout, cli.Printable(formatObservation(o)))
		}
	}
	if done > 0 {
		fmt.Fprintf(a.Stdout, "%s of calls made before a checkpoint\n", human.Count(done, "record"))
	}
	return nil
}

func formatObservation(o client.Observation) string {
	name := o.Subject
	if i := strings.LastIndex(name, " "); i > 0 && (o.Kind == "result" || o.Kind == "timer") {
		name = name[:i] // drop its index among identical names
	}
	switch o.Kind {
	case "winner":
		return name + " won a select"
	case "loser":
		return name + " lost a select, and was cancelled"
	case "empty":
		return fmt.Sprintf("%s had no result in %s", name, human.Count(int(o.Count), "poll"))
	case "failure":
		return name + " failed or was cancelled"
	case "interrupt":
		return "the clean-up began at " + name
	case "uncaught":
		return "the failure of " + name + " was not handled"
	case "result":
		return "asyncio received " + name
	case "timer":
		return fmt.Sprintf("an asyncio timer in %s fired %s", cmp.Or(strings.Trim(name, "-"), "a task"), human.Count(int(o.Count), "time"))
	case "import":
		return "the import called " + name
	case "peek":
		return "peek() read state variable " + name
	case "now":
		return "now() returned " + human.FormatTime(o.At)
	case "sleep":
		durationMs, _ := strconv.ParseInt(strings.TrimPrefix(name, "last "), 10, 64)
		return fmt.Sprintf("slept from %s for %s", human.FormatTime(o.At), human.FormatElapsed(time.Duration(durationMs)*time.Millisecond))
	case "deadline":
		subject, rest, _ := strings.Cut(name, " ")
		if subject == "timer" {
			function, _, _ := strings.Cut(rest, " ")
			return fmt.Sprintf("an asyncio timer in %s is due at %s", cmp.Or(strings.Trim(function, "-"), "a task"), human.FormatTime(o.At))
		}
		return "a poll of " + subject + " times out at " + human.FormatTime(o.At)
	case "call":
		return "a memoized call reused the result of " + name
	}
	return o.Kind + " " + name
}

// ConfirmDiscardFailure asks for confirmation if rerunning a step would discard a failure that it
// has handled. If keptIfStrict is set and the run is strict, it only reports that the
// failure is kept.
func ConfirmDiscardFailure(a *cli.App, history client.StepObservations, run string, yes, keptIfStrict bool, remedy string) error {
	if history.HandledFailure == "" {
		return nil
	}
	if history.FailureReplaced {
		remedy = " That step has run again since, so its failure cannot be kept."
	} else if history.Strict && keptIfStrict && history.UnknownOutcome {
		a.Logf("%s. The run is strict, so that failure is kept and the step is not rerun. The outcome of a call is unknown: see 'coflux failures'.", history.HandledFailure)
		return nil
	} else if history.Strict && keptIfStrict {
		a.Logf("%s. The run is strict, so that failure is kept and the step is not rerun. To rerun it, use 'coflux runs rerun --keep-failures=false %s'.",
			history.HandledFailure, run)
		return nil
	}
	a.Logf("warning: %s. If that step succeeds now, the workflow may take a different branch. Any calls that it made because of the failure are not undone.%s", history.HandledFailure, remedy)
	if yes {
		return nil
	}
	return a.ConfirmAction("continue")
}
