package base

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// Statuses maps error codes to HTTP statuses. Any other code maps to 500.
var Statuses = map[string]int{
	core.CodeNotFound:                http.StatusNotFound,
	core.CodeBadRequest:              http.StatusBadRequest,
	backlog.CodeNotDurable:           http.StatusBadRequest,
	core.CodeExpired:                 http.StatusConflict,
	core.CodeNotSupported:            http.StatusBadRequest,
	core.CodeFenced:                  http.StatusConflict,
	core.CodeCancelled:               http.StatusConflict,
	connections.CodeConnectionClosed: http.StatusConflict,
	repair.CodeWouldRepeat:           http.StatusConflict,
	core.CodeCleanedUp:               http.StatusConflict,
	core.CodeArgumentsMismatch:       http.StatusConflict,
	core.CodeTooLarge:                http.StatusRequestEntityTooLarge,
	core.CodeInternal:                http.StatusInternalServerError,
	apitype.CodeMethod:               http.StatusMethodNotAllowed,
	apitype.CodeVersionMismatch:      http.StatusConflict,
	apitype.CodeNoQuorum:             http.StatusServiceUnavailable,
	apitype.CodeBehind:               http.StatusServiceUnavailable,
	core.CodeOverloaded:              http.StatusServiceUnavailable,
	core.CodeUnavailable:             http.StatusServiceUnavailable,
	apitype.CodeImporting:            http.StatusServiceUnavailable,
	apitype.CodeTimeout:              http.StatusGatewayTimeout,
	apitype.CodeMisdirected:          http.StatusMisdirectedRequest,
	apitype.CodeForbiddenOrigin:      http.StatusForbidden,
	apitype.CodeProjectMismatch:      http.StatusForbidden,
	apitype.CodeRunRequired:          http.StatusBadRequest,
	apitype.CodeRunOrExecution:       http.StatusBadRequest,
	apitype.CodeHashMismatch:         http.StatusBadRequest,
	apitype.CodeInvalidKey:           http.StatusBadRequest,
	apitype.CodeAmbiguousNode:        http.StatusConflict,
	apitype.CodeValidationFailed:     http.StatusUnprocessableEntity,
	apitype.CodeImportFailed:         http.StatusUnprocessableEntity,
	apitype.CodeRunFailed:            http.StatusUnprocessableEntity,

	core.CodeUnauthorized:        http.StatusUnauthorized,
	core.CodeForbidden:           http.StatusForbidden,
	core.CodeInputMismatch:       http.StatusConflict,
	core.CodeAlreadyResponded:    http.StatusConflict,
	variables.CodeLocked:         http.StatusConflict,
	core.CodeInContact:           http.StatusConflict,
	triggers.CodePaused:          http.StatusConflict,
	core.CodeRateLimited:         http.StatusTooManyRequests,
	calls.CodeTooManyEvents:      http.StatusTooManyRequests,
	core.CodeDiskFull:            http.StatusInsufficientStorage,
	core.CodeUpgradeNeeded:       http.StatusConflict,
	core.CodeWouldEndDowngrade:   http.StatusConflict,
	core.CodeConcurrentDeploy:    http.StatusConflict,
	triggers.CodeTriggerRenamed:  http.StatusConflict,
	apitype.CodeKeysChanged:      http.StatusConflict,
	apitype.CodeVariablesChanged: http.StatusConflict,
	core.CodeSettingConflict:     http.StatusConflict,
	core.CodeModuleServed:        http.StatusConflict,
	core.CodeNotQueued:           http.StatusConflict,
}

func ErrorStatus(e *apitype.Error) int {
	return cmp.Or(Statuses[e.Code], http.StatusInternalServerError)
}

// BehindError returns the error for a request that this node cannot serve because its replica lags
// behind the others. diskErr is the reason its disk rejects writes, or nil if it accepts them.
func BehindError(diskErr error) *apitype.Error {
	if diskErr != nil {
		return &apitype.Error{Code: apitype.CodeBehind, Message: "this node is behind the others because " + diskErr.Error(), Hint: "free some disk space on this node; until then, use another node"}
	}
	return &apitype.Error{Code: apitype.CodeBehind, Message: "this node is behind the others and is still catching up", Hint: "use another node, or try again in a moment"}
}

// AttributeToDisks rewords a no_quorum error if the full disks of the given nodes have caused it.
// The code stays the same, because it makes clients keep waiting or fall back to stale reads.
func AttributeToDisks(e *apitype.Error, nodes []string) {
	if len(nodes) == 0 {
		return
	}
	names := strings.Join(nodes, ", ")
	e.Message = "the disk is full on " + names + ", so the mesh cannot store changes"
	e.Details = map[string][]string{"fullDisks": nodes}
	switch e.Outcome {
	case apitype.OutcomeUnknown:
		e.Message += "; " + apitype.MayBeApplied
	case apitype.OutcomeNotApplied:
		e.Hint = "nothing was changed"
	}
	e.Hint = strings.TrimSuffix("free up disk space on "+names+"; "+e.Hint, "; ")
}

// UpgradeNeeded returns the error for a request with fields that a node does not support.
func UpgradeNeeded(node string, cause *compat.Error) *apitype.Error {
	return &apitype.Error{Code: core.CodeUpgradeNeeded, Message: cause.Message(node), Hint: compat.Hint, Details: cause.Details()}
}

func NotFound(kind, id string) *apitype.Error {
	return &apitype.Error{Code: core.CodeNotFound, Message: kind + " " + fields.Quote(id) + " does not exist"}
}

// Invalid returns the error for an invalid request field.
func Invalid(field, reason, message string) *apitype.Error {
	return &apitype.Error{Code: core.CodeBadRequest, Message: message, Details: map[string]string{field: reason}}
}

// AsError converts any error to the error that the client sees. Unrecognized errors become internal
// errors.
func AsError(err error) *apitype.Error {
	var e *apitype.Error
	var refusal *core.Error
	var tooLarge *http.MaxBytesError
	var patternErr *journal.BadPatternError
	var bundleErr *bundle.InvalidError
	var envErr *environment.InvalidError
	switch {
	case errors.As(err, &e):
		return e
	case errors.As(err, &refusal):
		out := &apitype.Error{Code: refusal.Code, Message: refusal.Message, Hint: refusal.Hint}
		if len(refusal.Details) > 0 {
			out.Details = refusal.Details
		}
		return out
	case errors.As(err, &tooLarge):
		return BodyTooLarge(tooLarge.Limit)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &apitype.Error{Code: apitype.CodeTimeout, Message: "the request took too long, so the node aborted it", Hint: "try again, or use another node"}
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return &apitype.Error{Code: core.CodeDiskFull, Message: "this node's disk is full", Hint: "free some disk space on this node, or use another node"}
	case errors.Is(err, blob.ErrFull):
		return &apitype.Error{Code: core.CodeDiskFull, Message: err.Error(), Hint: "free some disk space on that node, or use another node"}
	case errors.Is(err, blob.ErrNotFound), errors.Is(err, blob.ErrExpired):
		return &apitype.Error{Code: core.CodeNotFound, Message: err.Error()}
	case errors.Is(err, blob.ErrBadKey):
		return &apitype.Error{Code: apitype.CodeInvalidKey, Message: err.Error()}
	case errors.Is(err, blob.ErrHashMismatch):
		return &apitype.Error{Code: apitype.CodeHashMismatch, Message: err.Error()}
	case errors.Is(err, blob.ErrUnavailable), errors.Is(err, blob.ErrUnderReplicated):
		return &apitype.Error{Code: core.CodeUnavailable, Message: err.Error(), Hint: "try again when more nodes are reachable"}
	case errors.As(err, &bundleErr):
		return &apitype.Error{Code: apitype.CodeImportFailed, Message: bundleErr.Reason, Hint: "fix the bundle, store it, and deploy it with its new key"}
	case errors.As(err, &envErr):
		return &apitype.Error{Code: apitype.CodeImportFailed, Message: envErr.Reason}
	case errors.Is(err, journal.ErrBadCursor):
		return Invalid("after", "invalid", err.Error())
	case errors.As(err, &patternErr):
		return Invalid("grep", "invalid", err.Error())
	}
	return &apitype.Error{Code: core.CodeInternal, Message: "internal error: see the node's log for the cause"}
}

func assetNotFound(id string) *apitype.Error {
	err := NotFound("asset", id)
	err.Hint = "an asset is removed when its run is deleted, or when the values of its run expire"
	return err
}

// LinkTokenError returns the error for a link token that is used as a regular token.
func LinkTokenError() *apitype.Error {
	return &apitype.Error{Code: core.CodeUnauthorized, Message: "this is part of a link, not a login token", Hint: "open the whole link in a browser"}
}
