package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// Exit statuses, which scripts can act on. They are documented in node/docs/runs.md.
const (
	StatusFailed     = 1 // the operation failed: a run failed, or a file cannot be written
	StatusUsage      = 2 // invalid command, setting or name: a retry would fail too
	StatusNoResponse = 3 // no node responded in time, or the mesh has no quorum: a retry may succeed
)

// ErrQuiet makes a command exit with status 1 after it has printed its own messages.
var ErrQuiet = errors.New("failed")

// ExitError makes the process exit with the status of a program that it ran.
type ExitError struct{ Code int }

func (e *ExitError) Error() string { return fmt.Sprintf("exit status %d", e.Code) }

// UsageError is an error in the flags or arguments of a command.
type UsageError struct {
	Cmd *Command // nil if no command was found
	Msg string
}

func (e *UsageError) Error() string { return e.Msg }

// errWindowsConnRefused is WSAECONNREFUSED. No other system uses this error number.
const errWindowsConnRefused = syscall.Errno(10061)

// ExitStatus returns the exit status for err. Most errors that a command itself creates are usage
// errors.
func ExitStatus(err error) int {
	var exit *ExitError
	var apiErr *client.Error
	var netErr net.Error
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return exit.Code
	case errors.Is(err, ErrQuiet), errors.Is(err, context.Canceled), errors.As(err, new(clierr.OutcomeError)):
		return StatusFailed
	case errors.As(err, &apiErr) && (apiErr.Status == http.StatusServiceUnavailable || apiErr.Status == http.StatusBadGateway || apiErr.Status == http.StatusGatewayTimeout):
		return StatusNoResponse
	case errors.As(err, &apiErr) && apiErr.Status >= 500:
		return StatusFailed
	case errors.As(err, &apiErr):
		return StatusUsage
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.Is(err, trust.ErrOtherMesh), errors.Is(err, trust.ErrClock):
		return StatusUsage
	case errors.As(err, new(*fs.PathError)), errors.As(err, new(*os.LinkError)): // must precede net.Error, which their errno values also implement
		if errors.Is(err, fs.ErrNotExist) {
			return StatusUsage
		}
		return StatusFailed
	case errors.As(err, new(*output.Error)), isOutOfSpace(err):
		return StatusFailed
	case errors.As(err, new(*client.SilentError)), errors.As(err, new(*client.LostError)), errors.As(err, &netErr), errors.Is(err, context.DeadlineExceeded):
		return StatusNoResponse
	}
	return StatusUsage
}

// isOutOfSpace reports whether a full disk on this machine caused err.
func isOutOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// WithOutputError returns the error of a command, given the first error in writing to stdout. If
// the command has also failed for another reason, that reason determines the exit status.
func (a *App) WithOutputError(err, writeErr error) error {
	switch {
	case writeErr == nil:
		return err
	case err == nil, errors.Is(err, writeErr), errors.Is(err, context.Canceled), errors.Is(err, ErrQuiet):
		return writeErr
	case !a.JSON(): // with -o json, stderr has a single error document
		a.Logf("%s", writeErr)
	}
	return err
}

// isBlockedByDisks reports whether err says that full disks leave the mesh without a quorum.
func isBlockedByDisks(err error) bool {
	var details struct{ FullDisks []string }
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && json.Unmarshal(apiErr.Details, &details) == nil && len(details.FullDisks) > 0
}

// ErrorDocument is the form in which -o json prints an error on stderr.
type ErrorDocument struct {
	Error   string          `json:"error"` // error code
	Message string          `json:"message"`
	Hint    string          `json:"hint,omitempty"`
	Details json.RawMessage `json:"details,omitempty"`

	Outcome  string `json:"outcome,omitempty"`  // "unknown" if the command may have changed something
	RetryKey string `json:"retryKey,omitempty"` // for --retry-key
}

// errorCodes maps exit statuses to error codes, for errors that were not returned by a node.
var errorCodes = map[int]string{StatusFailed: "failed", StatusUsage: "wrong_call", StatusNoResponse: "no_answer"}

func (a *App) PrintError(err error) {
	doc := ErrorDocument{Error: errorCodes[ExitStatus(err)], Message: clierr.Message(err), Hint: HintFor(err)}
	a.addOutcome(&doc, err)
	if a.JSON() {
		if apiErr := (*client.Error)(nil); errors.As(err, &apiErr) && apiErr.Code != "" {
			doc.Error, doc.Details = apiErr.Code, apiErr.Details
		}
		if b, err := json.Marshal(doc); err == nil {
			fmt.Fprintf(a.Stderr, "%s\n", b)
			return
		}
	}
	a.Logf("%s", doc.Message)
	if doc.Hint != "" {
		a.Logf("hint: %s", doc.Hint)
	}
}

func HintFor(err error) string {
	var hint *clierr.HintError
	if errors.As(err, &hint) {
		return hint.Hint
	}
	var apiErr *client.Error
	var usage *UsageError
	var authorityErr x509.UnknownAuthorityError
	switch {
	case errors.As(err, &usage) && usage.Cmd != nil:
		return fmt.Sprintf("the usage is 'coflux %s'; see 'coflux help %s' for details", strings.TrimSpace(usage.Cmd.Name+" "+usage.Cmd.Args), usage.Cmd.Name)
	case errors.As(err, new(*client.SilentError)):
		return "try another node with --host or COFLUX_HOST; if this node does not recover, restart it"
	case isOutOfSpace(err):
		return "free up disk space on this machine, or write to another location"
	case isBlockedByDisks(err):
		return "free up disk space there, and the mesh resumes automatically"
	case client.IsCode(err, client.CodeNoQuorum):
		return "a majority of the voting nodes must be up; 'coflux nodes' shows which are missing"
	case errors.As(err, &authorityErr):
		return "a mesh token, which starts with " + trust.APIPrefix + ", identifies the certificate to trust: run 'coflux login URL', or set COFLUX_TOKEN"
	case errors.Is(err, trust.ErrOtherMesh):
		return "log in with a token for that mesh: coflux login URL"
	case errors.Is(err, trust.ErrClock):
		return "correct the clocks: they may differ by at most two days"
	case errors.As(err, &apiErr):
		return apiErr.Hint
	}
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errWindowsConnRefused) {
		return "is a node running there? 'coflux dev' starts one; 'coflux login' or --host selects one on another machine"
	}
	if strings.Contains(err.Error(), "server gave HTTP response to HTTPS client") {
		return "the node serves plain HTTP: use --host http://HOST:PORT or COFLUX_SECURE=false"
	}
	return ""
}
