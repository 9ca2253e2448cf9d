package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/compat"
)

// Error codes that a caller may want to handle.
const (
	CodeNotFound     = "not_found"
	CodeBadRequest   = "bad_request"
	CodeNoQuorum     = "no_quorum"
	CodeOverloaded   = "overloaded"
	CodeImporting    = "importing"
	CodeUnauthorized = "unauthorized"
	CodeTooLarge     = "too_large"
	// CodeUpgradeNeeded means that a node is too old for an option of the request.
	CodeUpgradeNeeded = "upgrade_needed"
)

// Error is an error response from a node. It is a refusal, unless [UnknownOutcome] reports otherwise.
type Error struct {
	Status     int             // HTTP status
	Code       string          // as in the "error" field; empty if the body was not an error document
	Message    string          // one sentence
	Hint       string          // suggested fix, or empty
	Details    json.RawMessage // or nil
	RetryAfter time.Duration   // from the header, or 0

	reportedOutcome string // the "outcome" field of the response
	outcome
}

// Error returns "<code>: <message>", followed by the details if there are any.
func (e *Error) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("HTTP %d: %s", e.Status, e.Message)
	}
	s := e.Code + ": " + e.Message
	if len(e.Details) > 0 && string(e.Details) != "null" {
		s += " (details: " + string(e.Details) + ")"
	}
	return s
}

// SilentError reports a timeout: a node did not respond to a call in time.
type SilentError struct {
	Base string        // base URL of the node
	For  time.Duration // the timeout
	outcome
}

func (e *SilentError) Error() string {
	return e.annotate(fmt.Sprintf("the node at %s did not respond within %s: its process is hung, suspended or very busy", e.Base, e.For))
}

// IsCode reports whether err is a refusal with this code.
func IsCode(err error, code string) bool {
	var e *Error
	return errors.As(err, &e) && e.Code == code
}

// unsupportedError returns the refusal of a request with fields that a node does not support.
func unsupportedError(node string, cause *compat.Error) *Error {
	details, _ := json.Marshal(cause.Details()) // a map of strings cannot fail
	return &Error{Status: http.StatusConflict, Code: CodeUpgradeNeeded, Message: cause.Message("the node at " + node), Hint: compat.Hint, Details: details}
}

func decodeError(res *http.Response, body []byte) *Error {
	if isRedirect(res) {
		return redirectError(res)
	}
	e := &Error{Status: res.StatusCode}
	var doc struct {
		Error   string          `json:"error"`
		Message string          `json:"message"`
		Hint    string          `json:"hint"`
		Details json.RawMessage `json:"details"`
		Outcome string          `json:"outcome"`
	}
	if json.Unmarshal(body, &doc) == nil && doc.Error != "" {
		e.Code, e.Message, e.Hint, e.Details = doc.Error, doc.Message, doc.Hint, doc.Details
		e.reportedOutcome = doc.Outcome
	} else if isWebPage(res) {
		e.Message, e.Hint = describeWebPage(res, body)
	} else {
		e.Message = strings.TrimSpace(string(body))
	}
	if e.Message == "Client sent an HTTP request to an HTTPS server." { // the message of Go's HTTP server
		e.Message, e.Hint = "the node uses HTTPS, but the request was sent over plain HTTP", "log in: coflux login https://HOST:7777, with a token from 'coflux tokens create'"
	}
	if e.Code == CodeNotFound && e.Hint == "" && strings.HasPrefix(e.Message, `path "/`) { // a route that the node lacks
		e.Hint = "the node may be running an older version without this feature: upgrade it, or use a node that is already upgraded"
	}
	if s, err := strconv.Atoi(res.Header.Get("Retry-After")); err == nil && s > 0 {
		e.RetryAfter = time.Duration(s) * time.Second
	}
	return e
}
