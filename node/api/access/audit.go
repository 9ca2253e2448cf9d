package access

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// AuditLog serves the audit entries of all nodes, oldest first.
func AuditLog(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.AuditQuery) (*apitype.Audit, error) {
	q := audit.Query{Since: params.Since, Who: params.Who, Limit: int(params.Limit), NoRuns: params.NoRuns == 1}
	entries, missing := s.Nodes.AuditLog(r.Context(), q)
	doc := apitype.Audit{Entries: []apitype.AuditEntry{}, Missing: append([]string{}, missing...)}
	for _, e := range entries {
		doc.Entries = append(doc.Entries, apitype.AuditEntry(e))
	}
	if len(entries) == q.Limit && len(missing) == 0 {
		if total, ok := s.Nodes.AuditCount(r.Context(), q); ok {
			doc.Total = total
		}
	}
	return &doc, nil
}
