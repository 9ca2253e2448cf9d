// Package clierr defines the errors that commands return: errors with a hint for the user, and
// errors that report a failed operation rather than an invalid command line.
package clierr

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// OutcomeError indicates that an operation was attempted and failed.
type OutcomeError struct{ error }

func (e OutcomeError) Unwrap() error { return e.error }

// HintError is an error with a hint on how to resolve it.
type HintError struct {
	Err  error
	Hint string
}

func (e *HintError) Error() string { return e.Err.Error() }

func (e *HintError) Unwrap() error { return e.Err }

// Message formats err for display. It omits the machine-readable code of a node's refusal, and the
// wrapping layers of a failed request.
func Message(err error) string {
	text := err.Error()
	if refused := (*client.Error)(nil); errors.As(err, &refused) && refused.Code != "" && (refused.Message != "" || len(refused.Details) == 0) {
		text = strings.Replace(text, refused.Error(), cmp.Or(refused.Message, strings.ReplaceAll(refused.Code, "_", " ")), 1)
	}
	if request := (*url.Error)(nil); errors.As(err, &request) {
		reason := request.Err
		for inner := reason; inner != nil; inner = errors.Unwrap(inner) {
			reason = inner
		}
		if at, parseErr := url.Parse(request.URL); parseErr == nil {
			text = strings.Replace(text, "request failed: "+request.Error(), fmt.Sprintf("the node at %s cannot be reached: %v", at.Host, reason), 1)
		}
	}
	return text
}

// WithHint attaches to err a hint that says what to do next.
func WithHint(err error, hint string) error { return &HintError{err, hint} }

// Failed marks err as the failure of an operation that was attempted, which has exit status 1.
func Failed(err error) error { return OutcomeError{err} }

// AlreadyExists reports whether a schedule was refused because it already exists.
func AlreadyExists(err error) bool {
	var refused *client.Error
	return errors.As(err, &refused) && strings.Contains(string(refused.Details), `"exists"`)
}
