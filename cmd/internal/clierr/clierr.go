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
	if apiErr := (*client.Error)(nil); errors.As(err, &apiErr) && apiErr.Code != "" && (apiErr.Message != "" || len(apiErr.Details) == 0) {
		text = strings.Replace(text, apiErr.Error(), cmp.Or(apiErr.Message, strings.ReplaceAll(apiErr.Code, "_", " ")), 1)
	}
	if urlErr := (*url.Error)(nil); errors.As(err, &urlErr) {
		reason := urlErr.Err
		for inner := reason; inner != nil; inner = errors.Unwrap(inner) {
			reason = inner
		}
		if parsed, parseErr := url.Parse(urlErr.URL); parseErr == nil {
			text = strings.Replace(text, "request failed: "+urlErr.Error(), fmt.Sprintf("the node at %s cannot be reached: %v", parsed.Host, reason), 1)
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
	var apiErr *client.Error
	return errors.As(err, &apiErr) && strings.Contains(string(apiErr.Details), `"exists"`)
}
