package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// unaudited lists the routes other than GET and HEAD that are not audited, because they change
// nothing that a user controls: queries, and data produced by executions.
var unaudited = map[string]bool{
	"POST /api/get_input": true, "POST /api/await_runs": true, "POST /api/hold_blobs": true, "PUT /blobs/{key...}": true,
	"POST /logs": true, "POST /metrics": true,
}

// audited lists the GET routes that are audited anyway: a worker adds a machine that runs code, a
// backup exports all data, and the third route completes a login with a provider.
var audited = map[string]bool{"GET /api/worker": true, "GET /api/backup": true, "GET /login/done": true}

// denials lists the error codes that are audited for every request, because they mean that access
// was denied.
var denials = map[string]bool{
	scheduler.CodeUnauthorized: true, scheduler.CodeForbidden: true, apitype.CodeMisdirected: true, apitype.CodeForbiddenOrigin: true,
}

// subjects lists the body fields that identify what a request acts on.
var subjects = []string{"requestId", "workspaceId", "runId", "stepId", "executionId", "inputId", "sessionId", "assetId", "nodeId", "externalId",
	"name", "module", "moduleName", "target", "role"}

// errorCodeHeader carries the error code of a forwarded request back to the forwarding node.
const errorCodeHeader = "Coflux-Error"

type auditRecordKey struct{}

// auditRecord collects the audit entry of a request in progress. Only the request's goroutine uses
// it. All methods are no-ops on a nil receiver.
type auditRecord struct {
	audit.Entry
	route string // from the route table; "" if none
	done  bool
}

func auditRecordOf(r *http.Request) *auditRecord {
	n, _ := r.Context().Value(auditRecordKey{}).(*auditRecord)
	return n
}

// withAudit wraps next so that each request is audited once, by the node that the client is
// connected to.
func (s *Server) withAudit(next http.Handler) http.Handler {
	if s.Audit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if forwarded(r) {
			next.ServeHTTP(w, r)
			return
		}
		from, _, err := net.SplitHostPort(r.RemoteAddr)
		if err != nil {
			from = r.RemoteAddr
		}
		n := &auditRecord{Entry: audit.Entry{Who: "nobody", From: from, Request: r.Method + " " + truncatePath(r.URL.Path), Outcome: audit.Allowed, About: map[string]string{}}}
		defer s.writeAudit(n) // also runs if a panic aborts the connection
		inner := r.WithContext(context.WithValue(r.Context(), auditRecordKey{}, n))
		next.ServeHTTP(w, inner)
		r.Pattern = inner.Pattern // the mux set it on the copy, but callers read it from r
	})
}

// truncatePath limits how much a client can write to the audit log.
func truncatePath(path string) string { return strings.ToValidUTF8(path[:min(len(path), 200)], "") }

// writeAudit appends the record to the audit log if the request is subject to auditing.
func (s *Server) writeAudit(n *auditRecord) {
	if n == nil || n.done {
		return
	}
	n.done = true
	method, _, _ := strings.Cut(n.Request, " ")
	reads := method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
	if !denials[n.Outcome] && (reads && !audited[n.route] || unaudited[n.route]) {
		return
	}
	n.Time = time.Now().UnixMilli()
	if err := s.Audit.Append(n.Entry); err != nil {
		s.Logger.Error("failed to write a request to the audit log", "request", n.Request, "who", n.Who, "error", err)
	}
}

// setRoute records the matched route.
func (n *auditRecord) setRoute(to route) {
	if n != nil {
		n.route = to.name()
		n.Request = n.route
	}
}

// setPrincipal records the caller.
func (n *auditRecord) setPrincipal(p scheduler.Principal) {
	if n != nil {
		n.Who, n.Token, n.Role = cmp.Or(p.Name, p.Token), p.Token, p.Role
	}
}

// setErrorCode records an error code as the outcome.
func (n *auditRecord) setErrorCode(code string) {
	if n != nil && code != "" {
		n.Outcome = code
	}
}

// addSubject records a subject of the request.
func (n *auditRecord) addSubject(name, value string) {
	if n != nil && value != "" && fields.PlainText.MatchString(value) {
		n.About[name] = value
	}
}

// addBodySubjects records the subjects named in a request body.
func (n *auditRecord) addBodySubjects(b *fields.Object) {
	for _, name := range subjects {
		var text string
		if n != nil && b.Has(name) && json.Unmarshal(b.Raw(name), &text) == nil {
			n.addSubject(name, text)
		}
	}
}

// addAnswerSubjects records the ids of what the request created or found.
func (n *auditRecord) addAnswerSubjects(a scheduler.Answer) {
	n.addSubject("runId", a.RunID)
	n.addSubject("executionId", a.ExecutionID)
	n.addSubject("workspaceId", a.WorkspaceID)
}

// auditLog serves the audit entries of all nodes, oldest first.
func (s *Server) auditLog(w http.ResponseWriter, r *http.Request, params *apitype.AuditQuery) (*apitype.Audit, error) {
	entries, missing := s.Nodes.AuditLog(r.Context(), audit.Query{Since: params.Since, Who: params.Who, Limit: int(params.Limit)})
	doc := apitype.Audit{Entries: []apitype.AuditEntry{}, Missing: append([]string{}, missing...)}
	for _, e := range entries {
		doc.Entries = append(doc.Entries, apitype.AuditEntry(e))
	}
	return &doc, nil
}
