package apitype

// Error is a failed request. Code is stable, Message is one sentence, and Hint suggests what to
// do.
type Error struct {
	Code    string `json:"error"`             // machine-readable; one of the codes below
	Message string `json:"message"`           // one human-readable sentence
	Hint    string `json:"hint,omitempty"`    // what to do
	Details any    `json:"details,omitempty"` // for bad_request, usually the invalid fields, each with the reason

	Outcome   string `json:"outcome,omitempty"`   // unknown: the write may have been applied, or may be applied later. not_applied: this request changed nothing, although its status is 500 or higher
	RequestID string `json:"requestId,omitempty"` // if the outcome is unknown, the requestId with which a retry is safe

	ForwardTo string `json:"-"` // id of a node that can serve the request, to which it is forwarded
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// The error codes of the HTTP layer. Package scheduler declares the others, and also
// CodeBadRequest.
const (
	CodeBadRequest      = "bad_request"
	CodeMethod          = "method_not_allowed"
	CodeVersionMismatch = "version_mismatch"
	CodeNoQuorum        = "no_quorum"
	CodeBehind          = "behind"
	CodeImporting       = "importing" // a node is still importing the requested module
	CodeTimeout         = "timeout"
	CodeMisdirected     = "misdirected"
	CodeForbiddenOrigin = "forbidden_origin"
	CodeProjectMismatch = "project_mismatch"
	CodeRunRequired     = "run_required"
	CodeRunOrExecution  = "run_or_execution_required"
	CodeHashMismatch    = "hash_mismatch"
	CodeInvalidKey      = "invalid_key"
	CodeAmbiguousNode   = "ambiguous_node"
	// CodeValidationFailed means that an answer does not match the schema of its input. The details
	// are a string that identifies the mismatch.
	CodeValidationFailed = "validation_failed"
	// CodeImportFailed means that this node cannot import the modules to be deployed. The details
	// may include a traceback.
	CodeImportFailed = "import_failed"
	// CodeKeysChanged means that a version would give other once= keys than those that are recorded.
	// The details map each function to its change.
	CodeKeysChanged = "keys_changed"
	// CodeVariablesChanged means that a rollback would change variables. The details map each name to
	// its change.
	CodeVariablesChanged = "variables_changed"
	// CodeRunFailed means that the run that a webhook waited for has no result. The details include
	// its id.
	CodeRunFailed = "run_failed"
)

// NoQuorum returns the error for a request that needs a quorum while there is none.
func NoQuorum() *Error {
	return &Error{Code: CodeNoQuorum, Message: "this node cannot reach a majority of the voting nodes",
		Hint: "reads can be served from this node's local replica with ?consistency=stale"}
}
