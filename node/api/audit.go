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

// unaudited are the requests that are neither GET nor HEAD and change nothing that a person decides about: questions, and the data that
// executions produce.
var unaudited = map[string]bool{
	"POST /api/get_input": true, "POST /api/await_runs": true, "POST /api/hold_blobs": true, "PUT /blobs/{key...}": true,
	"POST /logs": true, "POST /metrics": true,
}

// audited are the GET requests that are noted all the same: a worker adds a machine that runs code, a backup takes everything away, and the
// third one completes a login with a provider.
var audited = map[string]bool{"GET /api/worker": true, "GET /api/backup": true, "GET /login/done": true}

// denials are the codes of refusals that are noted for all requests: the client was not entitled to ask.
var denials = map[string]bool{
	scheduler.CodeUnauthorized: true, scheduler.CodeForbidden: true, apitype.CodeMisdirected: true, apitype.CodeForbiddenOrigin: true,
}

// subjects are the fields of bodies that say what a request is about.
var subjects = []string{"requestId", "workspaceId", "runId", "stepId", "executionId", "inputId", "sessionId", "assetId", "nodeId", "externalId",
	"name", "module", "moduleName", "target", "role"}

// errorCode is the header by which a node that answers for another one tells the code of a refusal.
const errorCode = "Coflux-Error"

type noteKey struct{}

// note is what is known of a request that is being answered. Only the goroutine of the request uses it. All methods of nil do nothing.
type note struct {
	audit.Entry
	route string // of the table, "" = none
	done  bool
}

func noteOf(r *http.Request) *note {
	n, _ := r.Context().Value(noteKey{}).(*note)
	return n
}

// noted has each request noted once, by the node that the client speaks to.
func (s *Server) noted(next http.Handler) http.Handler {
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
		n := &note{Entry: audit.Entry{Who: "nobody", From: from, Request: r.Method + " " + cutPath(r.URL.Path), Outcome: audit.Allowed, About: map[string]string{}}}
		defer s.write(n) // also when the connection is cut by a panic
		inner := r.WithContext(context.WithValue(r.Context(), noteKey{}, n))
		next.ServeHTTP(w, inner)
		r.Pattern = inner.Pattern // the mux has set it in the copy, and callers read it from r
	})
}

// cutPath bounds what a client can have written down.
func cutPath(path string) string { return strings.ToValidUTF8(path[:min(len(path), 200)], "") }

// write writes a note, if the request is one that counts.
func (s *Server) write(n *note) {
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
		s.Logger.Error("a request is missing in the audit log", "request", n.Request, "who", n.Who, "error", err)
	}
}

// takes notes the route.
func (n *note) takes(to route) {
	if n != nil {
		n.route = to.name()
		n.Request = n.route
	}
}

// by notes which client asks.
func (n *note) by(p scheduler.Principal) {
	if n != nil {
		n.Who, n.Token, n.Role = cmp.Or(p.Name, p.Token), p.Token, p.Role
	}
}

// refused notes the code of an error.
func (n *note) refused(code string) {
	if n != nil && code != "" {
		n.Outcome = code
	}
}

// about notes a subject.
func (n *note) about(name, value string) {
	if n != nil && value != "" && fields.PlainText.MatchString(value) {
		n.About[name] = value
	}
}

// read notes what a body says it is about.
func (n *note) read(b *fields.Object) {
	for _, name := range subjects {
		var text string
		if n != nil && b.Has(name) && json.Unmarshal(b.Raw(name), &text) == nil {
			n.about(name, text)
		}
	}
}

// answered notes what was made, or found.
func (n *note) answered(a scheduler.Answer) {
	n.about("runId", a.RunID)
	n.about("executionId", a.ExecutionID)
	n.about("workspaceId", a.WorkspaceID)
}

// auditLog gives what the nodes have noted, the oldest first.
func (s *Server) auditLog(w http.ResponseWriter, r *http.Request, params *apitype.AuditQuery) (*apitype.Audit, error) {
	entries, missing := s.Nodes.AuditLog(r.Context(), audit.Query{Since: params.Since, Who: params.Who, Limit: int(params.Limit)})
	doc := apitype.Audit{Entries: []apitype.AuditEntry{}, Missing: append([]string{}, missing...)}
	for _, e := range entries {
		doc.Entries = append(doc.Entries, apitype.AuditEntry(e))
	}
	return &doc, nil
}
