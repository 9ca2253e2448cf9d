package api

import (
	"net/http"
	"strings"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// worker attaches an agent-only process and relays its frames to the leader. Accept refuses
// cross-origin requests.
func (s *Server) worker(w http.ResponseWriter, r *http.Request) error {
	project, err := s.project(r)
	if err != nil {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "this path is for workers, which use WebSocket",
			Hint: "start one with: coflux worker MODULE"}
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return err
	}
	defer done()
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{CompressionMode: websocket.CompressionDisabled})
	if err != nil {
		return nil // Accept has already responded
	}
	s.writeAudit(requestAuditRecord(r)) // audit now; the connection may last for weeks
	s.AttachWorker(ctx, project, conn)
	return nil
}

// workerDied accepts a report from a worker's guard that no process of the worker's session is
// still alive (../RULES.md 6). Only worker sessions can be declared lost this way; a node's guard
// reports to nodes.
func (s *Server) workerDied(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.WorkerDiedRequest) error {
	access, err := s.scope(r)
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
		workspace, err := access.workspace(read.View, row.Workspace)
		if workspace == nil || !strings.HasPrefix(row.Node, core.WorkerPrefix) {
			return notFound("session", id)
		}
		if err != nil {
			return err
		}
		if _, err := s.decideAsCaller(w, r, &core.LoseSession{Session: id, Reason: "worker " + row.NodeName + " died"}); err != nil {
			return err
		}
	}
	return nil
}
