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
	Masked     bool            `json:"masked,omitempty"` // a secret in the value was replaced with ***
}

// ValueDoc is the server's form of [Value].
type ValueDoc struct {
	Type       string          `json:"type"`             // raw or blob
	Data       json.RawMessage `json:"data,omitempty"`   // as Python encodes it: an object is {"type":"dict","items":[key, value, ...]}
	Key        string          `json:"key,omitempty"`    // key of the blob that holds data too large to inline
	Size       int64           `json:"size,omitempty"`   // size of that blob in bytes
	References []any           `json:"references"`       // what the data refers to with {"type":"ref","index":...}
	Masked     bool            `json:"masked,omitempty"` // a secret in the value was replaced with ***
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
	JoinedKey   string          `json:"joinedKey,omitempty"` // for a pickle with separately stored parts: a key that downloads the complete pickle for as long as the value exists
}

// ExecutionReference is the variant of [Reference] for an execution.
type ExecutionReference struct {
	Type string `json:"type"`
	ExecRef
}

// InputReference is the variant of [Reference] for an input.
type InputReference struct {
	Type    string `json:"type"`
	InputID string `json:"inputId"`
}

// AssetReference is the variant of [Reference] and of [Dependency] for an asset.
type AssetReference struct {
	Type    string       `json:"type"`
	AssetID string       `json:"assetId"`
	Asset   AssetSummary `json:"asset"`
}

// LogAsset is the variant of [Reference] for an asset in a log line.
type LogAsset struct {
	Type       string  `json:"type"`
	AssetID    string  `json:"assetId"`
	Name       *string `json:"name"`
	TotalCount int     `json:"totalCount"`
	TotalSize  int64   `json:"totalSize"`
}

// ParseValueRequest is the body of POST /api/parse_value.
type ParseValueRequest struct {
	Text string `json:"text"` // what a user has typed
}

// ParsedValue is the reply to POST /api/parse_value.
type ParsedValue struct {
	JSON string `json:"json"` // the text if it is JSON, and otherwise the text as a JSON string
}

// JoinedKeysHeader is the request header with which a client says that it accepts a joinedKey as a
// blobKey ("true"), or that it loads the parts of pickles itself ("parts").
const JoinedKeysHeader = "Coflux-Joined-Keys"

// FragmentReference is the variant of [Reference] for binary data that is stored in a blob, outside
// the JSON of a value.
type FragmentReference struct {
	Type      string          `json:"type"`
	Format    string          `json:"format"`
	BlobKey   string          `json:"blobKey"`
	Size      int64           `json:"size"`
	Metadata  json.RawMessage `json:"metadata"`
	JoinedKey string          `json:"joinedKey,omitempty"` // for a pickle with separately stored parts: a key that downloads the complete pickle for as long as the value exists
	TotalSize int64           `json:"totalSize,omitempty"` // the size of such a pickle and its parts
	Text      string          `json:"text,omitempty"`      // NaN, Infinity or -Infinity, if the fragment is that float
}

// AssetSummary holds the details of an asset that are available without reading its list of files.
type AssetSummary struct {
	Name       *string     `json:"name"`
	TotalCount int         `json:"totalCount"`        // number of files
	TotalSize  int64       `json:"totalSize"`         // bytes
	Entry      *AssetEntry `json:"entry"`             // the file, if there is just one
	Expired    bool        `json:"expired,omitempty"` // retention has removed the files; the name, count and size may be missing too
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

// ValueResult is the variant of [Result] for a returned value.
type ValueResult struct {
	Type      string    `json:"type"` // value
	CreatedBy *Actor    `json:"createdBy"`
	Value     *ValueDoc `json:"value"`
}

// ErrorResult is the variant of [Result] for a raised error.
type ErrorResult struct {
	Type      string  `json:"type"` // error
	CreatedBy *Actor  `json:"createdBy"`
	Error     Failure `json:"error"`
	Retry     *int    `json:"retry"`     // the next attempt, or null if there is none
	Retryable *bool   `json:"retryable"` // result of the task's own retry condition, or null if it has none
}

// LostResult is the variant of [Result] for a timeout or an abandonment.
type LostResult struct {
	Type      string `json:"type"` // timeout or abandoned
	CreatedBy *Actor `json:"createdBy"`
	Retry     *int   `json:"retry"` // the next attempt, or null if there is none
	Reason    string `json:"reason,omitempty"`
}

// ContinuedResult is the variant of [Result] for a recurrence or suspension, which is followed by
// another attempt.
type ContinuedResult struct {
	Type      string `json:"type"` // recurred or suspended
	CreatedBy *Actor `json:"createdBy"`
	Successor int    `json:"successor"` // the next attempt
}

// LinkedResult is the variant of [Result] that takes its outcome from another execution. Its field
// Result is that outcome, once there is one.
type LinkedResult struct {
	Type      string  `json:"type"` // deferred, cached or spawned
	CreatedBy *Actor  `json:"createdBy"`
	Execution ExecRef `json:"execution"`
	Result    any     `json:"result"`
}

// CancelledResult is the variant of [Result] for a cancellation.
type CancelledResult struct {
	Type      string `json:"type"` // cancelled
	CreatedBy *Actor `json:"createdBy"`
	Reason    string `json:"reason,omitempty"`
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

// MaxBlobSize is the maximum size of an uploaded blob or file, in bytes.
const MaxBlobSize int64 = 5 << 30
