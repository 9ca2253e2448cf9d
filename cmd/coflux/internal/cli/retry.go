package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// mayBeApplied is how nodes and the client word an unknown outcome.
const mayBeApplied = "the change may have been applied, or may be applied later"

// BeginOperation groups all writes of the command under one retry key.
func (a *App) BeginOperation(ctx context.Context) (_ context.Context, err error) {
	a.Operation = &client.Operation{}
	if a.Opts.RetryKey != "" {
		a.Operation, err = client.ResumeOperation(a.Opts.RetryKey)
	}
	return client.WithOperation(ctx, a.Operation), err
}

// addOutcome reports in doc that a failed command may have changed something, and how to retry it.
// It relies on the operation, because commands reword and combine the errors of their writes.
func (a *App) addOutcome(doc *ErrorDocument, err error) {
	status := a.Operation.Status()
	_, unknown := client.UnknownOutcome(err)
	// Scripts retry after these errors, even if only a read or the output has failed after the write.
	interrupted := status.MayHaveWritten && (ExitStatus(err) == StatusNoResponse || errors.As(err, new(*output.Error)))
	if !unknown && !status.Unknown && !interrupted {
		return
	}
	doc.Outcome, doc.RetryKey = "unknown", status.RetryKey
	if !strings.Contains(doc.Message, mayBeApplied) {
		doc.Message += "; " + mayBeApplied
	}
	advice := "check whether it was applied before you repeat the command"
	if status.RetryKey != "" {
		advice = "to retry safely, repeat the command within ten minutes with --retry-key " + status.RetryKey
	} else if a.Opts.RetryKey != "" {
		advice += " without --retry-key"
	}
	// A node's advice on retries is meant for HTTP clients.
	if apiErr, ok := errors.AsType[*client.Error](err); doc.Hint != "" && (!ok || doc.Hint != apiErr.Hint) {
		advice = doc.Hint + "; " + advice
	}
	doc.Hint = advice
}
