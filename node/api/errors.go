package api

import (
	"context"
	"errors"
	"net/http"
	"syscall"

	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
)

// Error refuses a request. Code is stable, Message is one sentence, Hint says what to do.
type Error struct {
	Code    string `json:"error"`             // one of the codes below, for programs
	Message string `json:"message"`           // one sentence for people
	Hint    string `json:"hint,omitempty"`    // what to do
	Details any    `json:"details,omitempty"` // for a bad_request mostly the fields that are wrong, each with the reason

	Ask string `json:"-"` // the id of a node that can answer: the request is passed on to it
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// The codes that are not the scheduler's own.
const (
	CodeMethod          = "method_not_allowed"
	CodeVersionMismatch = "version_mismatch"
	CodeNoQuorum        = "no_quorum"
	CodeBehind          = "behind"
	CodeImporting       = "importing" // a node still imports the module that is meant
	CodeTimeout         = "timeout"
	CodeMisdirected     = "misdirected"
	CodeForbiddenOrigin = "forbidden_origin"
	CodeProjectMismatch = "project_mismatch"
	CodeRunRequired     = "run_required"
	CodeRunOrExecution  = "run_or_execution_required"
	CodeHashMismatch    = "hash_mismatch"
	CodeInvalidKey      = "invalid_key"
	CodeAmbiguousNode   = "ambiguous_node"
	// CodeValidationFailed: an answer does not fit the schema of its input; the details say where, as a text.
	CodeValidationFailed = "validation_failed"
	// CodeImportFailed: this node cannot import the modules that are to be deployed; the details may have a traceback.
	CodeImportFailed = "import_failed"
	// CodeRunFailed: the run for which a webhook has waited has no result; the details have its id.
	CodeRunFailed = "run_failed"
)

// statuses of the codes; another one is 500.
var statuses = map[string]int{
	scheduler.CodeNotFound:     http.StatusNotFound,
	scheduler.CodeBadRequest:   http.StatusBadRequest,
	scheduler.CodeExpired:      http.StatusConflict,
	scheduler.CodeNotSupported: http.StatusBadRequest,
	scheduler.CodeFenced:       http.StatusConflict,
	scheduler.CodeCancelled:    http.StatusConflict,
	scheduler.CodeWouldRepeat:  http.StatusConflict,
	scheduler.CodeTooLarge:     http.StatusRequestEntityTooLarge,
	scheduler.CodeInternal:     http.StatusInternalServerError,
	CodeMethod:                 http.StatusMethodNotAllowed,
	CodeVersionMismatch:        http.StatusConflict,
	CodeNoQuorum:               http.StatusServiceUnavailable,
	CodeBehind:                 http.StatusServiceUnavailable,
	scheduler.CodeOverloaded:   http.StatusServiceUnavailable,
	scheduler.CodeUnavailable:  http.StatusServiceUnavailable,
	CodeImporting:              http.StatusServiceUnavailable,
	CodeTimeout:                http.StatusGatewayTimeout,
	CodeMisdirected:            http.StatusMisdirectedRequest,
	CodeForbiddenOrigin:        http.StatusForbidden,
	CodeProjectMismatch:        http.StatusForbidden,
	CodeRunRequired:            http.StatusBadRequest,
	CodeRunOrExecution:         http.StatusBadRequest,
	CodeHashMismatch:           http.StatusBadRequest,
	CodeInvalidKey:             http.StatusBadRequest,
	CodeAmbiguousNode:          http.StatusConflict,
	CodeValidationFailed:       http.StatusUnprocessableEntity,
	CodeImportFailed:           http.StatusUnprocessableEntity,
	CodeRunFailed:              http.StatusUnprocessableEntity,

	scheduler.CodeUnauthorized:      http.StatusUnauthorized,
	scheduler.CodeForbidden:         http.StatusForbidden,
	scheduler.CodeInputMismatch:     http.StatusConflict,
	scheduler.CodeAlreadyResponded:  http.StatusConflict,
	scheduler.CodeInContact:         http.StatusConflict,
	scheduler.CodePaused:            http.StatusConflict,
	scheduler.CodeRateLimited:       http.StatusTooManyRequests,
	scheduler.CodeDiskFull:          http.StatusInsufficientStorage,
	scheduler.CodeUpgradeNeeded:     http.StatusConflict,
	scheduler.CodeDeployedMeanwhile: http.StatusConflict,
	scheduler.CodeTriggerRenamed:    http.StatusConflict,
	scheduler.CodeModuleServed:      http.StatusConflict,
}

// NoQuorum answers what needs a majority of the voters while none can be reached.
func NoQuorum() *Error {
	return &Error{Code: CodeNoQuorum, Message: "no majority of the voting nodes can be reached from this node",
		Hint: "reads can be answered from this node's own copy with ?consistency=stale"}
}

// Behind answers what a node cannot answer because it does not have yet what the others have. disk says why its disk takes nothing;
// nil = it does.
func Behind(disk error) *Error {
	if disk != nil {
		return &Error{Code: CodeBehind, Message: "this node is behind the others, because " + disk.Error(), Hint: "free some space there; until then ask another node"}
	}
	return &Error{Code: CodeBehind, Message: "this node is behind the others and still catches up", Hint: "ask another node, or try again in a moment"}
}

// upgradeNeeded refuses a request with fields that a node does not support.
func upgradeNeeded(node string, cause *compat.Error) *Error {
	return &Error{Code: scheduler.CodeUpgradeNeeded, Message: cause.Message(node), Hint: compat.Hint, Details: cause.Details()}
}

func notFound(what, id string) *Error {
	return &Error{Code: scheduler.CodeNotFound, Message: what + " " + quoted(id) + " does not exist"}
}

// invalid refuses a field of a request.
func invalid(field, reason, message string) *Error {
	return &Error{Code: scheduler.CodeBadRequest, Message: message, Details: map[string]string{field: reason}}
}

// asError makes the refusal that the client sees of any error. It is internal if it is nothing that a client could know.
func asError(err error) *Error {
	var e *Error
	var refused *scheduler.Error
	var large *http.MaxBytesError
	var pattern *journal.BadPatternError
	var code *bundle.FaultError
	var packages *environment.FaultError
	switch {
	case errors.As(err, &e):
		return e
	case errors.As(err, &refused):
		out := &Error{Code: refused.Code, Message: refused.Message, Hint: refused.Hint}
		if len(refused.Details) > 0 {
			out.Details = refused.Details
		}
		return out
	case errors.As(err, &large):
		return &Error{Code: scheduler.CodeTooLarge, Message: "the body is too large", Hint: "store large values as blobs",
			Details: map[string]int64{"limit": large.Limit}}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &Error{Code: CodeTimeout, Message: "this took too long, so the node gave it up", Hint: "try again, or ask another node"}
	case errors.Is(err, syscall.ENOSPC):
		return &Error{Code: scheduler.CodeDiskFull, Message: "the disk of this node is full", Hint: "free some space there, or ask another node"}
	case errors.Is(err, blob.ErrFull):
		return &Error{Code: scheduler.CodeDiskFull, Message: err.Error(), Hint: "free some space there, or ask another node"}
	case errors.Is(err, blob.ErrNotFound):
		return &Error{Code: scheduler.CodeNotFound, Message: err.Error()}
	case errors.Is(err, blob.ErrBadKey):
		return &Error{Code: CodeInvalidKey, Message: err.Error()}
	case errors.Is(err, blob.ErrHashMismatch):
		return &Error{Code: CodeHashMismatch, Message: err.Error()}
	case errors.Is(err, blob.ErrUnavailable), errors.Is(err, blob.ErrShort):
		return &Error{Code: scheduler.CodeUnavailable, Message: err.Error(), Hint: "try again when more nodes can be reached"}
	case errors.As(err, &code):
		return &Error{Code: CodeImportFailed, Message: code.Reason, Hint: "mend the bundle, store it, and deploy it with its new key"}
	case errors.As(err, &packages):
		return &Error{Code: CodeImportFailed, Message: packages.Reason}
	case errors.Is(err, journal.ErrBadCursor):
		return invalid("after", "invalid", err.Error())
	case errors.As(err, &pattern):
		return invalid("grep", "invalid", err.Error())
	}
	return &Error{Code: scheduler.CodeInternal, Message: "the node failed at this, its log says why"}
}
