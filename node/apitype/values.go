package apitype

import (
	"encoding/json"
	"path"
	"regexp"
)

// Value is a recorded value: raw data, or the key of a blob that holds its JSON text.
type Value struct {
	Type       string          `json:"type"` // raw | blob
	Data       json.RawMessage `json:"data,omitempty"`
	Key        string          `json:"key,omitempty"`
	Size       int64           `json:"size,omitempty"`
	References []Reference     `json:"references"`
}

// Reference is what {"type":"ref","index":n} inside the data of a Value points to. An asset's name
// and totals are set directly in log entries, and in Asset elsewhere.
type Reference struct {
	Type        string          `json:"type"` // execution | asset | input | fragment
	ExecutionID string          `json:"executionId,omitempty"`
	Module      string          `json:"module,omitempty"`
	Target      string          `json:"target,omitempty"`
	AssetID     string          `json:"assetId,omitempty"`
	Asset       *AssetSummary   `json:"asset,omitempty"`
	Name        *string         `json:"name,omitempty"`
	TotalCount  int             `json:"totalCount,omitempty"`
	TotalSize   int64           `json:"totalSize,omitempty"`
	InputID     string          `json:"inputId,omitempty"`
	Format      string          `json:"format,omitempty"`
	BlobKey     string          `json:"blobKey,omitempty"`
	Size        int64           `json:"size,omitempty"`
	Metadata    json.RawMessage `json:"metadata,omitempty"`
}

// AssetSummary holds the details of an asset that are available without reading its list of files.
type AssetSummary struct {
	Name       *string     `json:"name"`
	TotalCount int         `json:"totalCount"` // number of files
	TotalSize  int64       `json:"totalSize"`  // bytes
	Entry      *AssetEntry `json:"entry"`      // the file, if there is just one
}

// ExecRef identifies an execution and its target.
type ExecRef struct {
	ExecutionID string `json:"executionId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
}

// Actor identifies who performed an action.
type Actor struct {
	Type       string `json:"type"`           // token, webhook, or user (someone authenticated by an OpenID provider)
	ExternalID string `json:"externalId"`     // the id of the token, the name of the webhook, or the sub claim
	Name       string `json:"name,omitempty"` // name of the token, or of the user who holds it
}

// Failure is the error that a target raised.
type Failure struct {
	Type    string  `json:"type"` // the exception's class, with its module
	Message string  `json:"message"`
	Frames  []Frame `json:"frames"` // traceback frames, innermost last
}

// Frame is one frame of a traceback. Frames are listed outermost first.
type Frame struct {
	File string  `json:"file"`
	Line int     `json:"line"`
	Name *string `json:"name"`
	Code *string `json:"code"`
}

// libraryFile matches the files of installed packages and of Python's standard library.
var libraryFile = regexp.MustCompile(`/(site|dist)-packages/|/lib/python3[.0-9]*/`)

// isUserCode reports whether a frame is in the user's own code. The paths of C extension files,
// such as pandas/_libs/parsers.pyx, are relative.
func (f Frame) isUserCode() bool { return path.IsAbs(f.File) && !libraryFile.MatchString(f.File) }

// Raised returns the most informative frame of an error: the innermost frame in the user's own
// code, or else the innermost frame. It returns nil if there is none.
func Raised(frames []Frame) *Frame {
	var innermost *Frame
	for i := len(frames) - 1; i >= 0; i-- {
		f := &frames[i]
		if f.isUserCode() {
			return f
		}
		if innermost == nil && f.File != "" {
			innermost = f
		}
	}
	return innermost
}

// Result types.
const (
	ResultValue     = "value"
	ResultError     = "error"
	ResultTimeout   = "timeout"
	ResultAbandoned = "abandoned"
	ResultCancelled = "cancelled"
	ResultSuspended = "suspended"
	ResultRecurred  = "recurred"
	ResultCached    = "cached"
	ResultDeferred  = "deferred"
	ResultSpawned   = "spawned"
)

// Result is the outcome of an execution; which fields are set depends on Type.
type Result struct {
	Type      string          `json:"type"`
	Value     *Value          `json:"value"`
	Error     *Failure        `json:"error"`
	Reason    string          `json:"reason"` // why it was abandoned or cancelled
	Retry     *int            `json:"retry"`
	Successor *int            `json:"successor"`
	Execution *ExecRef        `json:"execution"`
	Result    *Result         `json:"result"` // result of the linked execution, once known
	Raw       json.RawMessage `json:"-"`      // the original JSON
}

// UnmarshalJSON decodes the fields and keeps the original JSON, so that it can be passed on
// unchanged.
func (r *Result) UnmarshalJSON(data []byte) error {
	type plain Result
	if err := json.Unmarshal(data, (*plain)(r)); err != nil {
		return err
	}
	r.Raw = append(json.RawMessage(nil), data...)
	return nil
}

// Open reports whether the result is a link to an execution that has no result yet.
func (r *Result) Open() bool {
	switch r.Type {
	case ResultCached, ResultSpawned, ResultDeferred:
		return r.Result == nil || r.Result.Open()
	}
	return false
}

// OK reports whether the result counts as a success: a value, or a link to an execution that has
// not failed.
func (r *Result) OK() bool {
	if r == nil {
		return false
	}
	switch r.Type {
	case ResultValue:
		return true
	case ResultCached, ResultSpawned, ResultDeferred:
		return r.Result == nil || r.Result.OK()
	}
	return false
}
