package machines

import (
	"net/http"
	"strings"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// Worker attaches an agent-only process and relays its frames to the leader. Accept refuses
// cross-origin requests.
func Worker(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	project, err := s.ProjectOf(r)
	if err != nil {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "this path is for workers, which use WebSocket",
			Hint: "start one with: coflux worker MODULE"}
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return err
	}
	defer done()
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{CompressionMode: websocket.CompressionDisabled})
	if err != nil {
		return nil // Accept has already responded
	}
	s.WriteAudit(base.RequestAuditRecord(r)) // audit now; the connection may last for weeks
	s.AttachWorker(ctx, project, conn)
	return nil
}

// WorkerDied accepts a report from a worker's guard that no process of the worker's session is
// still alive (node/RULES.md 6). Only worker sessions can be declared lost this way; a node's guard
// reports to nodes.
func WorkerDied(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.WorkerDiedRequest) error {
	access, err := s.Scope(r)
	if err != nil {
		return err
	}
	id := req.SessionID
	if err := b.Err(); err != nil {
		return err
	}
	read, err := s.State.Read(r.Context(), false)
	if err != nil {
		return err
	}
	if row := read.View.Session(id); row != nil {
		workspace, err := access.Workspace(read.View, row.Workspace)
		if workspace == nil || !strings.HasPrefix(row.Node, core.WorkerPrefix) {
			return base.NotFound("session", id)
		}
		if err != nil {
			return err
		}
		if _, err := s.DecideAsCaller(w, r, &sessions.LoseSession{Session: id, Reason: "worker " + row.NodeName + " died"}); err != nil {
			return err
		}
	}
	return nil
}
