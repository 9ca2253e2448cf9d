package api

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

// writeRecord tracks the effects of a request, so that any error can report its outcome.
type writeRecord struct {
	mayBeApplied bool
	requestID    string // deduplicates a retry; empty if the route has none
	claim        blob.Claim
	keepsClaim   bool // a part of a successful request may still be applied later
}

type writeRecordKey struct{}

func withWriteRecord(r *http.Request) *http.Request {
	record := &writeRecord{}
	ctx := context.WithValue(r.Context(), writeRecordKey{}, record)
	storesForItself := r.Method == http.MethodPost && !hasTrait(r, holdsBlobs)
	if storesForItself || hasTrait(r, claimsBlobs) { // other requests store blobs for later ones
		ctx = record.claim.Context(ctx)
	}
	return r.WithContext(ctx)
}

func requestWriteRecord(r *http.Request) *writeRecord {
	if record, ok := r.Context().Value(writeRecordKey{}).(*writeRecord); ok {
		return record
	}
	return &writeRecord{}
}

// suppliedRequestID returns the request ID in a decoded body, which is a pointer to a struct.
func suppliedRequestID(body any) string {
	if id := reflect.ValueOf(body).Elem().FieldByName("RequestID"); id.IsValid() {
		return id.String()
	}
	return ""
}

// errorWithOutcome is like asError, and also reports whether a write may be applied.
func errorWithOutcome(r *http.Request, err error) *apitype.Error {
	return requestWriteRecord(r).errorWithOutcome(r, err)
}

func (record *writeRecord) errorWithOutcome(r *http.Request, err error) *apitype.Error {
	e := *asError(err) // some errors are shared
	switch {
	case r.Method != http.MethodPost || !strings.HasPrefix(r.URL.Path, "/api/") && !isHook(r):
		// Reads and uploads are always safe to repeat.
	case e.Code == apitype.CodeRunFailed: // the run has started, and the error identifies it
	case record.mayBeApplied || errors.As(err, new(*apitype.UnknownOutcomeError)):
		e.Outcome = apitype.OutcomeUnknown
		e.Message += "; " + apitype.MayBeApplied
		advice := "check whether it was applied before you repeat it"
		if isHook(r) {
			advice = "a retry is safe only if both requests have the same delivery ID"
		} else if record.requestID != "" && e.Code != core.CodeExpired {
			e.RequestID = record.requestID
			advice = "to retry safely, send the same request with this requestId within ten minutes"
		}
		// The hints of these codes are about reads, or recommend an unsafe retry.
		if e.Hint != "" && e.Code != apitype.CodeNoQuorum && e.Code != apitype.CodeTimeout && e.Code != core.CodeExpired {
			advice = e.Hint + "; " + advice
		}
		e.Hint = advice
	case e.Code == core.CodeExpired && record.requestID != "":
		e.Hint = "if this was a retry, check whether an earlier attempt was applied before you use a new ID; if the ID was new, the client's clock is off by more than ten minutes"
	case statuses[e.Code] >= 500:
		e.Outcome = apitype.OutcomeNotApplied // explicit, because older nodes never report an outcome
		if e.Code == apitype.CodeNoQuorum {
			e.Hint = "nothing was changed: retry once a majority of the voting nodes is up"
		}
	}
	return &e
}
