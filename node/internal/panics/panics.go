// Package panics keeps a panic from ending the node.
package panics

import (
	"errors"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/go-hclog"
)

// Call calls f, which handles something from outside: a frame, a request, a module. If f panics, the log has the stack, the node goes on, and the caller
// gets an error (node/RULES.md 13).
func Call(log hclog.Logger, what string, f func()) error {
	err := state.Contain(func() error { f(); return nil })
	var bug *state.Panic
	if errors.As(err, &bug) {
		log.Error("the node ran into a bug and goes on", "with", what, "panic", bug.Value, "stack", bug.Stack)
	}
	return err
}

// Handler serves requests with h. Go's server would survive a panic too, but without a line in the log. The connection is closed, so that the
// client does not take half an answer for a whole one.
func Handler(log hclog.Logger, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		aborted := false
		bug := Call(log, r.Method+" "+r.URL.Path+" of another node", func() {
			defer func() {
				if p := recover(); p == http.ErrAbortHandler {
					aborted = true
				} else if p != nil {
					panic(p)
				}
			}()
			h.ServeHTTP(w, r)
		})
		if aborted || bug != nil {
			panic(http.ErrAbortHandler)
		}
	})
}
