package base

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// WriteRecord tracks the effects of a request, so that any error can report its outcome.
type WriteRecord struct {
	MayBeApplied bool
	RequestID    string // deduplicates a retry; empty if the route has none
	Claim        blob.Claim
	KeepsClaim   bool // a part of a successful request may still be applied later
}

type writeRecordKey struct{}

func WithWriteRecord(r *http.Request) *http.Request {
	record := &WriteRecord{}
	ctx := context.WithValue(r.Context(), writeRecordKey{}, record)
	storesForItself := r.Method == http.MethodPost && !HasTrait(r, HoldsBlobs)
	if storesForItself || HasTrait(r, ClaimsBlobs) { // other requests store blobs for later ones
		ctx = record.Claim.Context(ctx)
	}
	return r.WithContext(ctx)
}

func RequestWriteRecord(r *http.Request) *WriteRecord {
	if record, ok := r.Context().Value(writeRecordKey{}).(*WriteRecord); ok {
		return record
	}
	return &WriteRecord{}
}

// SuppliedRequestID returns the request ID in a decoded body, which is a pointer to a struct.
func SuppliedRequestID(body any) string {
	if id := reflect.ValueOf(body).Elem().FieldByName("RequestID"); id.IsValid() {
		return id.String()
	}
	return ""
}

// ErrorWithOutcome is like AsError, and also reports whether a write may be applied.
func ErrorWithOutcome(r *http.Request, err error) *apitype.Error {
	return RequestWriteRecord(r).ErrorWithOutcome(r, err)
}

func (record *WriteRecord) ErrorWithOutcome(r *http.Request, err error) *apitype.Error {
	e := *AsError(err) // some errors are shared
	switch {
	case r.Method != http.MethodPost || !strings.HasPrefix(r.URL.Path, "/api/") && !IsHook(r):
		// Reads and uploads are always safe to repeat.
	case e.Code == apitype.CodeRunFailed: // the run has started, and the error identifies it
	case record.MayBeApplied || errors.As(err, new(*apitype.UnknownOutcomeError)):
		e.Outcome = apitype.OutcomeUnknown
		e.Message += "; " + apitype.MayBeApplied
		advice := "check whether it was applied before you repeat it"
		if IsHook(r) {
			advice = "a retry is safe only if both requests have the same delivery ID"
		} else if record.RequestID != "" && e.Code != core.CodeExpired {
			e.RequestID = record.RequestID
			advice = "to retry safely, send the same request with this requestId within ten minutes"
		}
		// The hints of these codes are about reads, or recommend an unsafe retry.
		if e.Hint != "" && e.Code != apitype.CodeNoQuorum && e.Code != apitype.CodeTimeout && e.Code != core.CodeExpired {
			advice = e.Hint + "; " + advice
		}
		e.Hint = advice
	case e.Code == core.CodeExpired && record.RequestID != "":
		e.Hint = "if this was a retry, check whether an earlier attempt was applied before you use a new ID; if the ID was new, the client's clock is off by more than ten minutes"
	case Statuses[e.Code] >= 500:
		e.Outcome = apitype.OutcomeNotApplied // explicit, because the errors of a proxy have no outcome
		if e.Code == apitype.CodeNoQuorum {
			e.Hint = "nothing was changed: retry once a majority of the voting nodes is up"
		}
	}
	return &e
}
