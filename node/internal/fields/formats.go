package fields

import (
	"fmt"
	"regexp"
	"strconv"

	"github.com/oklog/ulid/v2"

	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// MaxName is the maximum length of names and IDs, in bytes.
const MaxName = 100

// Format is a pattern for strings, with a description for error messages.
type Format struct {
	*regexp.Regexp
	description string
}

func newFormat(pattern, description string) Format {
	return Format{regexp.MustCompile(pattern), description}
}

// The formats of strings in requests. PlainText is for keys and names, and allows at most 200
// characters. LongText has no length limit.
var (
	PlainText      = newFormat(`^[^\x00-\x1f\x7f]{1,200}$`, "a string without line breaks or other control characters")
	LongText       = newFormat(`^[^\x00-\x1f\x7f]+$`, PlainText.description)
	ModuleName     = newFormat(`^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*$`, "a module name, as in an import statement")
	TargetName     = newFormat(`^[A-Za-z_][A-Za-z0-9_-]*$`, "a name made of letters, digits, _ and -")
	WorkflowName   = newFormat(`^[^/\s]+/[^/\s]+$`, "a workflow in the form module/name")
	DeploymentName = newFormat(`^[A-Za-z0-9._-]+$`, "a name made of letters, digits, dots, _ and -")
	WorkerID       = newFormat(`^worker-[a-z0-9]+$`, "a worker ID")
	HeaderValue    = newFormat(`^[!-~]([ -~]*[!-~])?$`, "printable ASCII characters, without leading or trailing spaces")
)

// RequiredString is like String, but the field must be present. false counts as absent.
func (o *Object) RequiredString(field string, format Format, maxBytes int) string {
	if !o.Has(field) || string(o.raw[field]) == "false" {
		o.Missing(field)
		return ""
	}
	return o.String(field, format, maxBytes)
}

// String decodes and validates an optional string.
func (o *Object) String(field string, format Format, maxBytes int) (s string) {
	if !o.Has(field) {
		return ""
	}
	o.Field(field, &s)
	if !o.Failed(field) && (len(s) > maxBytes || !format.MatchString(s)) {
		o.Invalid(field, fmt.Sprintf("%s, 1 to %d bytes long", format.description, maxBytes))
	}
	return s
}

// requestID returns the client's request ID, or "" if it sent none.
func (o *Object) requestID() (id string) {
	o.Field("requestId", &id)
	if _, err := ulid.ParseStrict(id); o.Has("requestId") && err != nil {
		o.Invalid("requestId", "a ULID, such as "+ulid.Make().String()+"; generate one for each change, and reuse it when retrying that change")
	}
	return id
}

// maxMillis is the longest delay or timeout: a hundred years.
const maxMillis = 100 * 365 * 24 * 3600 * 1000

// IsMillis reports whether n is a valid duration or time in milliseconds.
func IsMillis(n int64) bool { return n >= 0 && n <= maxMillis }

// Millis decodes and validates an optional number of milliseconds.
func (o *Object) Millis(field string) (ms int64) {
	o.Field(field, &ms)
	return o.CheckMillis(field, ms)
}

// CheckMillis returns ms, and records a validation error for the field if it is out of range.
func (o *Object) CheckMillis(field string, ms int64) int64 {
	if !IsMillis(ms) {
		o.Invalid(field, "milliseconds, from 0 to 100 years")
	}
	return ms
}

// Quote quotes a string from a request for an error message, and truncates it if it is long.
func Quote(text string) string {
	return strconv.Quote(truncate.Bytes(text, 100, "..."))
}
