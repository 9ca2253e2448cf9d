package base

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/oklog/ulid/v2"
)

// ReadBody reads the JSON object in a request body.
func ReadBody(r *http.Request) (*fields.Object, error) {
	data, err := RequestBody(r).Bytes()
	if err != nil {
		return nil, err
	}
	b, err := fields.Parse(data)
	if err == nil {
		RequestAuditRecord(r).addBodySubjects(b)
	}
	return b, err
}

// DecideAsCaller submits a request on behalf of the client, waits for the decision, and reports its
// log index in the response headers.
func (s *Service) DecideAsCaller[R any](w http.ResponseWriter, r *http.Request, req core.RequestFor[R]) (R, error) {
	reply, err := s.ReplyAsCaller(w, r, req)
	result := reply.To(req)
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return result.Response, err
}

// ReplyAsCaller is like DecideAsCaller for a request of any kind. It returns a refusal as the error.
func (s *Service) ReplyAsCaller(w http.ResponseWriter, r *http.Request, req core.Request) (core.Reply, error) {
	ctx, cancel := context.WithTimeout(r.Context(), DecideTimeout)
	defer cancel()
	auditDecided := s.beginAudit(r, req)
	switch req.(type) {
	case *triggers.CallWebhook, *triggers.CallEventWebhook: // these have a secret instead of a principal
	default:
		req = Authenticated(r, req)
	}
	reply, err := s.State.Decide(ctx, req)
	ReportDowngradeEnd(w, reply.DowngradeEnd)
	if err == nil && reply.Err == nil || errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*apitype.UnknownOutcomeError)) {
		RequestWriteRecord(r).MayBeApplied = true
	}
	if errors.Is(err, context.DeadlineExceeded) && r.Context().Err() == nil {
		return core.Reply{}, &apitype.UnknownOutcomeError{Err: &apitype.Error{Code: apitype.CodeNoQuorum,
			Message: "a majority of the voting nodes did not decide on this request in time"}}
	}
	if err != nil {
		return core.Reply{}, err
	}
	if reply.Err != nil {
		return core.Reply{}, reply.Err
	}
	w.Header().Set("Coflux-Index", strconv.FormatUint(reply.Index, 10))
	RequestAuditRecord(r).addResponseSubjects(reply.Response.IDs())
	auditDecided(reply)
	return reply, nil
}

// Authenticated adds the client of r to a scheduler request. Once a part of r may have been applied,
// the rest is not refused for the sake of a downgrade, because the client would repeat all of it.
func Authenticated(r *http.Request, req core.Request) *scheduler.Authenticated {
	keepDowngrade := r.Header.Get(apitype.KeepDowngradeHeader) == "true" && !RequestWriteRecord(r).MayBeApplied
	return &scheduler.Authenticated{By: PrincipalFromContext(r.Context()), Request: req, KeepDowngrade: keepDowngrade}
}

// ReportDowngradeEnd tells the client if its request has ruled out a downgrade.
func ReportDowngradeEnd(w http.ResponseWriter, end *core.DowngradeEnd) {
	if end != nil {
		w.Header().Set(apitype.DowngradeEndedHeader, end.String())
	}
}

// DecideOnce is like DecideAsCaller, for a request that must not be decided twice. If the client
// supplied no id, the node generates one. Log time can differ so much from the local clock that a
// fresh id counts as expired; in that case the node generates another id from log time.
func (s *Service) DecideOnce[R any](
	w http.ResponseWriter, r *http.Request, req core.RequestFor[R], id *string,
) (R, error) {
	defer func() { RequestWriteRecord(r).RequestID = *id }()
	if *id != "" {
		return s.DecideAsCaller(w, r, req)
	}
	*id = ulid.Make().String()
	RequestAuditRecord(r).AddSubject("requestId", *id)
	reply, err := s.DecideAsCaller(w, r, req)
	renewed := RenewedRequestID(err)
	if renewed == "" {
		return reply, err
	}
	*id = renewed
	RequestAuditRecord(r).AddSubject("requestId", *id)
	return s.DecideAsCaller(w, r, req)
}

// RenewedRequestID returns an id from log time if err refuses an id as expired, and otherwise "".
func RenewedRequestID(err error) string {
	var refusal *core.Error
	if !errors.As(err, &refusal) || refusal.Code != core.CodeExpired {
		return ""
	}
	logTime, err := strconv.ParseUint(refusal.Details["logTime"], 10, 64)
	if err != nil {
		return ""
	}
	return ulid.MustNew(min(logTime, ulid.MaxTime()), rand.Reader).String()
}

// ValueOr returns the value of an optional field, or fallback if it is absent.
func ValueOr[T any](field *T, fallback T) T {
	if field == nil {
		return fallback
	}
	return *field
}
