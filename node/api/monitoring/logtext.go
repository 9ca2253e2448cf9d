package monitoring

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// levelNames holds the names of levels 0 to 5.
var levelNames = []string{"debug", "stdout", "info", "stderr", "warning", "error"}

// LogText serves the log of a run as a text file, page by page. If it cannot finish, it aborts the
// connection so that the client detects the truncation.
func LogText(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	params, q, err := parseLogsQuery(r)
	if err != nil {
		return err
	}
	if q.Backward {
		return base.Invalid("last", "invalid", "a text log always starts at the first line: omit the last parameter")
	}
	if err := authorizeQuery(s, r, &q); err != nil {
		return err
	}
	ctx, done, err := s.BeginStream(r)
	if err != nil {
		return err
	}
	defer done()
	source := logLines(s, params.Steps)
	page, err := source.Query(ctx, q)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", q.RunID+".log"))
	lw := logWriter{out: bufio.NewWriter(w), names: map[string]string{}}
	control := http.NewResponseController(w)
	for {
		_ = control.SetWriteDeadline(time.Now().Add(time.Minute)) // some test writers do not support deadlines
		if err := writeLines(ctx, s, &lw, page.Entries); err != nil {
			panic(http.ErrAbortHandler)
		}
		if !page.More {
			if len(r.URL.Query()) == 1 { // the unfiltered log of a failed run includes the failure
				writeFailure(ctx, s, &lw, q.RunID)
			}
			return nil
		}
		q.After = page.Cursor
		if page, err = source.Query(ctx, q); err != nil {
			panic(http.ErrAbortHandler)
		}
	}
}

// logWriter writes log lines in human-readable form.
type logWriter struct {
	out   *bufio.Writer
	names map[string]string // display names by execution id
}

func writeLines(ctx context.Context, s *base.Service, lw *logWriter, entries []journal.Entry) error {
	for _, e := range entries {
		name, cached := lw.names[e.ExecutionID]
		if !cached {
			name = executionName(ctx, s, e.ExecutionID)
			lw.names[e.ExecutionID] = name
		}
		level := "?"
		if e.Level >= 0 && e.Level < len(levelNames) {
			level = levelNames[e.Level]
		}
		prefix := fmt.Sprintf("%s %-7s %s │ ", time.UnixMilli(e.Timestamp).UTC().Format("2006-01-02T15:04:05.000Z"), level, name)
		for line := range strings.SplitSeq(strings.TrimSuffix(escape.Text(escape.Plain(journal.Text(e))), "\n"), "\n") {
			if _, err := lw.out.WriteString(prefix + line + "\n"); err != nil {
				return err
			}
		}
	}
	return lw.out.Flush()
}

// writeFailure writes the cause of the run's failure, if it failed.
func writeFailure(ctx context.Context, s *base.Service, lw *logWriter, run string) {
	v, err := runs.LocalRun(ctx, s, run)
	if err != nil {
		return
	}
	var result *state.Result
	for e := range v.Attempts(state.StepID{Run: run, Number: 1}) {
		result = query.Outcome(v, e.ID())
	}
	switch {
	case result == nil || result.Type == state.ResultValue:
		return
	case result.Error != nil:
		failure := values.NewErrorDoc(result.Error)
		fmt.Fprintln(lw.out, escape.Text(failure.Traceback()))
	default:
		fmt.Fprintln(lw.out, strings.TrimSuffix(result.Type.String()+": "+escape.Text(result.Reason), ": "))
	}
	_ = lw.out.Flush() // fails only if the client disconnected
}

// executionName returns "target STEP:ATTEMPT".
func executionName(ctx context.Context, s *base.Service, execution string) string {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return execution
	}
	name := fmt.Sprintf("%d:%d", id.Step, id.Attempt)
	v, err := runs.LocalRun(ctx, s, id.Run)
	if err != nil {
		return name
	}
	if step := v.Step(id.StepID()); step != nil {
		return escape.Text(step.Target) + " " + name
	}
	return name
}
