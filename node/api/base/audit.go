package base

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// DenialCodes lists the error codes that are audited for every request, because they mean that
// access was denied.
var DenialCodes = map[string]bool{
	core.CodeUnauthorized: true, core.CodeForbidden: true, apitype.CodeMisdirected: true, apitype.CodeForbiddenOrigin: true,
}

// subjectFields lists the body fields that identify what a request acts on.
var subjectFields = []string{"requestId", "workspaceId", "runId", "stepId", "executionId", "inputId", "sessionId", "assetId", "nodeId", "externalId",
	"name", "module", "moduleName", "target", "role"}

// ErrorCodeHeader carries the error code of a forwarded request back to the forwarding node.
const ErrorCodeHeader = "Coflux-Error"

type auditRecordKey struct{}

// auditRecord collects the audit entry of a request in progress. Only the request's goroutine uses
// it. All methods are no-ops on a nil receiver.
type auditRecord struct {
	audit.Entry
	traits Traits // of the route, once the request has reached it
	done   bool
	// parts replace Entry if the request has several submissions.
	parts []audit.Entry
	// intent and identifiesRun are for audit.Log.Finish.
	intent        *audit.Intent
	identifiesRun bool
}

func RequestAuditRecord(r *http.Request) *auditRecord {
	rec, _ := r.Context().Value(auditRecordKey{}).(*auditRecord)
	return rec
}

// WithAudit wraps next so that each request is audited once, by the node that the client is
// connected to. The items of a forwarded batch are also audited by the node that reads them.
func (s *Service) WithAudit(next http.Handler) http.Handler {
	if s.Audit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if IsForwarded(r) && !HasTrait(r, AuditedItems) {
			next.ServeHTTP(w, r)
			return
		}
		remoteHost, _, err := net.SplitHostPort(r.RemoteAddr)
		if err != nil {
			remoteHost = r.RemoteAddr
		}
		rec := &auditRecord{Entry: audit.Entry{Who: "nobody", From: remoteHost, Request: r.Method + " " + truncatePath(r.URL.Path), Outcome: audit.Allowed, About: map[string]string{}}}
		defer s.WriteAudit(rec) // also runs if a panic aborts the connection
		inner := r.WithContext(context.WithValue(r.Context(), auditRecordKey{}, rec))
		next.ServeHTTP(w, inner)
		r.Pattern = inner.Pattern // the mux set it on the copy, but callers read it from r
	})
}

// truncatePath limits how much a client can write to the audit log.
func truncatePath(path string) string { return strings.ToValidUTF8(path[:min(len(path), 200)], "") }

// WriteAudit appends the record to the audit log if the request is subject to auditing.
func (s *Service) WriteAudit(rec *auditRecord) {
	if rec == nil || rec.done {
		return
	}
	rec.done = true
	method, _, _ := strings.Cut(rec.Request, " ")
	isRead := method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
	isChange := !isRead && rec.traits&Unaudited == 0
	if !isChange && rec.traits&AuditedRead == 0 && !DenialCodes[rec.Outcome] {
		return
	}
	entries, now := rec.parts, time.Now().UnixMilli()
	if entries == nil {
		entries = []audit.Entry{rec.Entry}
	}
	for i := range entries {
		entries[i].Time = now
	}
	var err error
	if rec.intent != nil {
		err = s.Audit.Finish(rec.intent, entries[0], rec.identifiesRun)
	} else {
		err = s.Audit.Append(entries...)
	}
	if err != nil {
		s.Logger.Error("failed to write a request to the audit log", "request", rec.Request, "who", rec.Who, "error", err)
	}
}

// SetRoute records the matched route.
func (rec *auditRecord) SetRoute(name string, t Traits) {
	if rec != nil {
		rec.Request, rec.traits = name, t
	}
}

// SetPrincipal records the caller.
func (rec *auditRecord) SetPrincipal(p core.Principal) {
	if rec != nil {
		rec.Who, rec.Token, rec.Role = cmp.Or(p.Name, p.Token), p.Token, p.Role
	}
}

// SetErrorCode records an error code as the outcome.
func (rec *auditRecord) SetErrorCode(code string) {
	if rec != nil && code != "" {
		rec.Outcome = code
	}
}

// AddSubject records a subject of the request.
func (rec *auditRecord) AddSubject(name, value string) {
	if rec != nil && value != "" && rec.About[name] != value && fields.PlainText.MatchString(value) {
		rec.About[name] = value
	}
}

// addBodySubjects records the subjects named in a request body.
func (rec *auditRecord) addBodySubjects(b *fields.Object) {
	for _, name := range subjectFields {
		if value, ok := fields.Unquote(b.Raw(name)); ok {
			rec.AddSubject(name, value)
		}
	}
}

// addResponseSubjects records the ids of the objects that the request created or reused.
func (rec *auditRecord) addResponseSubjects(a core.IDs) {
	rec.AddSubject("runId", a.RunID)
	rec.AddSubject("executionId", a.ExecutionID)
	rec.AddSubject("workspaceId", a.WorkspaceID)
}

// AddSubmission records the outcome of one of several submissions. sub and refusal may be nil.
func (rec *auditRecord) AddSubmission(sub *core.SubmitRun, response core.ExecutionResponse, refusal *apitype.Error) {
	if rec == nil {
		return
	}
	part := auditRecord{Entry: rec.Entry}
	part.About = map[string]string{}
	if refusal != nil {
		part.Outcome = refusal.Code
	}
	if sub != nil {
		part.AddSubject("requestId", sub.RequestID)
		part.AddSubject("workspaceId", sub.Workspace)
		part.AddSubject("module", sub.Module)
		part.AddSubject("target", sub.Target)
	} else if n := len(rec.parts); n > 0 && rec.parts[n-1].Outcome == part.Outcome {
		return // it would add no information
	}
	part.addResponseSubjects(core.IDs{RunID: response.RunID, ExecutionID: response.ExecutionID})
	rec.parts = append(rec.parts, part.Entry)
}

// AddNames records the valid variable names in a list as a subject of the request.
func (rec *auditRecord) AddNames(subject string, names []string) {
	const maxBytes = 1000
	list := strings.Join(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !auth.ValidSecret(name) }), ",")
	if rec != nil && list != "" {
		rec.About[subject] = truncate.Bytes(list, maxBytes, fmt.Sprintf("… (%d in total)", len(names)))
	}
}
