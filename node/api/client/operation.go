package client

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
)

const (
	retryKeyPrefix = "retry-"
	// retryWindow is how long the mesh deduplicates a request ID.
	retryWindow = 10 * time.Minute
)

// Operation groups writes that are retried together, such as those of one command. Their request
// IDs are derived from one retry key, so repeating them with that key applies each only once. A
// write whose context has no operation is an operation by itself.
//
// The zero value is a new operation. It is safe for concurrent use.
type Operation struct {
	resumed bool // the caller supplied the key, which is never replaced

	mu        sync.Mutex // guards the fields below
	key       string
	createdAt time.Time      // of key
	counts    map[string]int // the number of writes with key, by subject
	usedKey   string         // the key of the writes that may have been applied
	unsafe    bool           // usedKey does not cover all of them
	unknown   bool
}

// ResumeOperation returns an operation for one retry of the writes of an earlier operation. The key
// is valid for ten minutes after the first of them; later retries fail with the code "expired".
func ResumeOperation(retryKey string) (*Operation, error) {
	text, hasPrefix := strings.CutPrefix(retryKey, retryKeyPrefix)
	key, err := ulid.ParseStrict(text)
	if err != nil || !hasPrefix {
		return nil, fmt.Errorf("%q is not a retry key: use the key from the error of the earlier attempt", retryKey)
	}
	op := &Operation{resumed: true, usedKey: key.String()}
	op.setKey(key)
	return op, nil
}

type operationKey struct{}

// WithOperation returns a context whose writes belong to op.
func WithOperation(ctx context.Context, op *Operation) context.Context {
	return context.WithValue(ctx, operationKey{}, op)
}

func operationFrom(ctx context.Context) *Operation {
	if op, _ := ctx.Value(operationKey{}).(*Operation); op != nil {
		return op
	}
	return &Operation{}
}

// OperationStatus describes the effects of an operation so far.
type OperationStatus struct {
	// MayHaveWritten reports that a write was applied or may be applied. It is always true for a
	// resumed operation.
	MayHaveWritten bool
	// Unknown reports that a write of this attempt has failed with an unknown outcome.
	Unknown bool
	// RetryKey is the key for ResumeOperation. It is empty if nothing was written, or if no retry
	// is safe.
	RetryKey string
}

// Status returns the operation's status. A nil operation has had no effects.
func (op *Operation) Status() OperationStatus {
	if op == nil {
		return OperationStatus{}
	}
	op.mu.Lock()
	defer op.mu.Unlock()
	status := OperationStatus{MayHaveWritten: op.usedKey != "", Unknown: op.unknown}
	if status.MayHaveWritten && !op.unsafe && time.Since(op.createdAt) < retryWindow {
		status.RetryKey = retryKeyPrefix + op.usedKey
	}
	return status
}

func (op *Operation) setKey(key ulid.ULID) {
	op.key, op.createdAt, op.counts = key.String(), time.Now(), map[string]int{}
}

// write identifies one write of an operation.
type write struct {
	key     string
	subject string
	number  int // among the writes with this subject
}

// requestID must match request_id in the Python package.
func (w write) requestID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%d", w.key, w.subject, w.number))
	id := ulid.MustParse(w.key)
	copy(id[6:], sum[:]) // keep the timestamp
	return id.String()
}

// subjectFields identify the object that a write changes. Neither the whole body nor the order of
// the writes is stable: a retry may compute another start time, or skip what is already done.
var subjectFields = []string{"name", "module", "moduleName", "target", "key", "step", "stepId", "runId", "eventId", "inputId", "check"}

func subjectOf(path string, body map[string]any) string {
	parts := []string{path}
	for _, name := range subjectFields {
		var value any
		if raw, ok := body[name].(json.RawMessage); ok && json.Unmarshal(raw, &value) == nil {
			parts = append(parts, fmt.Sprint(name, "=", value))
		}
	}
	return strings.Join(parts, "\n")
}

// begin starts a write. A long operation replaces its key before it expires.
func (op *Operation) begin(subject string) write {
	op.mu.Lock()
	defer op.mu.Unlock()
	if !op.resumed && time.Since(op.createdAt) > retryWindow/2 {
		op.setKey(ulid.MustNew(ulid.Now(), rand.Reader))
	}
	op.counts[subject]++
	return write{op.key, subject, op.counts[subject]}
}

// restart begins w again with a key from the mesh's clock.
func (op *Operation) restart(w write, meshTime uint64) write {
	op.mu.Lock()
	if op.key == w.key {
		op.setKey(ulid.MustNew(meshTime, rand.Reader))
	}
	op.mu.Unlock()
	return op.begin(w.subject)
}

// finish records the result of a write, and returns err with its outcome. retryable indicates that
// the key makes a retry safe.
func (op *Operation) finish(w write, retryable bool, err error) error {
	_, unknown := UnknownOutcome(err)
	_, expired := logTime(err)
	unknown = unknown || expired && op.resumed
	op.mu.Lock()
	if err == nil || unknown {
		op.unsafe = op.unsafe || !retryable || expired || op.usedKey != "" && op.usedKey != w.key
		op.usedKey, op.unknown = w.key, op.unknown || unknown
	} else if op.key == w.key && op.counts[w.subject] == w.number {
		op.counts[w.subject]-- // refusals do not count, because a retry may not get them
	}
	op.mu.Unlock()
	if unknown || err != nil && op.resumed { // a refused retry does not undo the earlier attempt
		return markUnknown(err, op.Status().RetryKey)
	}
	return err
}
