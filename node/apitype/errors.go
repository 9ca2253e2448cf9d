package apitype

// Error is a refused request. Code is stable, Message is one sentence, and Hint says what to do.
type Error struct {
	Code    string `json:"error"`             // one of the codes below, for programs
	Message string `json:"message"`           // one sentence for people
	Hint    string `json:"hint,omitempty"`    // what to do
	Details any    `json:"details,omitempty"` // for a bad_request mostly the fields that are wrong, each with the reason

	Ask string `json:"-"` // the id of a node that can answer: the request is passed on to it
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
	// CodeValidationFailed: an answer does not fit the schema of its input; the details say where,
	// as a text.
	CodeValidationFailed = "validation_failed"
	// CodeImportFailed: this node cannot import the modules that are to be deployed; the details
	// may have a traceback.
	CodeImportFailed = "import_failed"
	// CodeRunFailed: the run for which a webhook has waited has no result; the details have its id.
	CodeRunFailed = "run_failed"
)

// NoQuorum returns the error for a request that needs a quorum while there is none.
func NoQuorum() *Error {
	return &Error{Code: CodeNoQuorum, Message: "no majority of the voting nodes can be reached from this node",
		Hint: "reads can be answered from this node's own copy with ?consistency=stale"}
}
