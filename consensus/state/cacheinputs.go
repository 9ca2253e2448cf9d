package state

// CacheInputs is what an execution has read, besides its arguments and its code. The inputs of a cached
// step include those of its calls. The field names are part of the wire format of scheduler requests.
type CacheInputs struct {
	// Variables has the sorted names of the variables and secrets. A name that ends with * is a prefix,
	// and matches only variables.
	Variables []string `codec:"v,omitempty"`
	// Digest covers the values that the workspace had for Variables. It is "" if an input has changed
	// during the call, so that the result must not be reused.
	Digest string `codec:"d,omitempty"`
	// Checks are the inputs that only a process can read.
	Checks []CacheCheck `codec:"c,omitempty"`
	// Code is the code that all checks of the kind CheckProject have seen, or "" if it is not one
	// deployed version.
	Code string `codec:"o,omitempty"`
	// Session is the session whose environment the checks of the kind CheckEnvironment have seen.
	Session string `codec:"s,omitempty"`
	// Partial reports that some files of the project are not listed, so that the result is valid only
	// for Code.
	Partial bool `codec:"p,omitempty"`
	// Uses lists the cached results and periods that a cached step has used. Only the scheduler sets it.
	Uses []Use `codec:"u,omitempty"`
}

// CacheCheck is an input with its keyed hash. Only the Python package interprets Method and Name.
type CacheCheck struct {
	Kind   string `codec:"k"`
	Method string `codec:"m"`
	Name   string `codec:"n"`
	Digest string `codec:"d"`
}

// The kinds of checks. The values are persisted, and are those that Python sends.
const (
	// CheckProject is a file or directory of the project.
	CheckProject = "project"
	// CheckArgument is a file or directory that an argument names.
	CheckArgument = "argument"
	// CheckEnvironment is a variable of the node's own environment.
	CheckEnvironment = "environment"
	// CheckOwn concerns only the step itself, and not its callers, such as a path in its result.
	CheckOwn = "own"
)

// CacheOrigin describes the execution that has produced the value of a cache hit.
type CacheOrigin struct {
	// At is the log time of its result in milliseconds, or 0 if the hit has joined it before that.
	At int64 `codec:"t,omitempty"`
	// Code is as in Execution.
	Code string `codec:"c,omitempty"`
	// Version is the number of the deployed version with that code, or 0.
	Version int `codec:"n,omitempty"`
}
