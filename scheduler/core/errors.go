package core

import (
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// AsError converts err to the refusal that the requester sees.
func AsError(err error) *Error {
	if err == nil {
		return nil
	}
	var e *Error
	var tooLargeErr *state.TooLargeError
	switch {
	case errors.As(err, &e):
		return e
	case errors.As(err, &tooLargeErr):
		return TooLargeRefusal(tooLargeErr)
	default:
		return Refuse(CodeInternal, "the scheduler could not decide this request; this is a bug: %s", err)
	}
}

// Error is the refusal of a request. Code is stable; Message is human-readable.
type Error struct {
	Code    string            `codec:"c"`
	Message string            `codec:"m"`
	Hint    string            `codec:"h,omitempty"`
	Details map[string]string `codec:"d,omitempty"`
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Error codes.
const (
	CodeNotFound     = "not_found"
	CodeBadRequest   = "bad_request"
	CodeExpired      = "expired"
	CodeNotSupported = "not_supported"
	CodeFenced       = "fenced"
	CodeCancelled    = "cancelled"
	CodeTooLarge     = "too_large"
	CodeInternal     = "internal"
	// CodeInputMismatch means that the run has a different question under the same key.
	CodeInputMismatch = "input_mismatch"
	// CodeDiskFull means that too few nodes have free disk space. The leader itself refuses the
	// request, before any decision.
	CodeDiskFull = "disk_full"
	// CodeUpgradeNeeded means that some nodes run a version that is too old for the request.
	CodeUpgradeNeeded = "upgrade_needed"
	// CodeWouldEndDowngrade means that the request would rule out a downgrade, and that its client
	// wants to confirm that first.
	CodeWouldEndDowngrade = "would_end_downgrade"
	// CodeAlreadyResponded means that the input already has a response.
	CodeAlreadyResponded = "already_responded"
	// CodeUnauthorized means that the client has no valid token, and CodeForbidden that its token
	// does not permit the request.
	CodeUnauthorized = "unauthorized"
	CodeForbidden    = "forbidden"
	// CodeInContact means that a node cannot be declared lost because it is still in contact.
	CodeInContact = "in_contact"
	// CodeConcurrentDeploy means a version conflict: the current version of a deployment is not
	// the one that the deployer last saw.
	CodeConcurrentDeploy = "deployed_meanwhile"
	// CodeOverloaded and CodeUnavailable mean that the leader cannot handle the request now. The
	// request may be retried.
	CodeOverloaded  = "overloaded"
	CodeUnavailable = "unavailable"
	// CodeModuleServed means that the module is served by another deployment, or directly by a
	// node.
	CodeModuleServed = "module_served"
	// CodeSettingConflict means that a variable, alert or limit would be both declared and set otherwise.
	CodeSettingConflict = "setting_conflict"
	// CodeNotQueued means that an execution has started.
	CodeNotQueued = "not_queued"
	// CodeRateLimited means that a webhook has reached its limit of runs per minute, or that the
	// desk has reached its limit of emails per hour.
	CodeRateLimited = "rate_limited"
)

func Refuse(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
