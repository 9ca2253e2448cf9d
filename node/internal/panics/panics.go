// Package panics keeps a panic from crashing the node.
package panics

import (
	"errors"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-hclog"
)

// BugMessage is the prefix of the error of an execution or a poll whose cause is a bug in the node.
const BugMessage = "the node hit an internal error, which is a bug: "

// Call calls f, which handles external input such as a frame, a request or a module. If f panics,
// Call logs the stack and returns an error, and the node keeps running (node/RULES.md 13).
func Call(log hclog.Logger, subject string, f func()) error {
	err := state.Recover(func() error { f(); return nil })
	var panicErr *state.PanicError
	if errors.As(err, &panicErr) {
		log.Error("recovered from a panic (this is a bug); the node keeps running", "while_handling", subject, "panic", panicErr.Value, "stack", panicErr.Stack)
	}
	return err
}

// Handler wraps h to log panics. Go's server would also survive a panic, but without an entry in
// the log. The connection is closed, so that the client does not mistake a partial response for a
// complete one.
func Handler(log hclog.Logger, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		aborted := false
		panicErr := Call(log, r.Method+" "+r.URL.Path+" from another node", func() {
			defer func() {
				if p := recover(); p == http.ErrAbortHandler {
					aborted = true
				} else if p != nil {
					panic(p)
				}
			}()
			h.ServeHTTP(w, r)
		})
		if aborted || panicErr != nil {
			panic(http.ErrAbortHandler)
		}
	})
}
