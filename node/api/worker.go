package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// worker attaches an agent-only process and relays its frames to the leader. Accept refuses
// cross-origin requests.
func (s *Server) worker(w http.ResponseWriter, r *http.Request) error {
	project, err := s.project(r)
	if err != nil {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return &apitype.Error{Code: scheduler.CodeBadRequest, Message: "this path is for workers, which use WebSocket",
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
		if workspace == nil || !strings.HasPrefix(row.Node, scheduler.WorkerPrefix) {
			return notFound("session", id)
		}
		if err != nil {
			return err
		}
		if _, err := s.decideAsCaller(w, r, &scheduler.LoseSession{Session: id, Reason: "worker " + row.NodeName + " died"}); err != nil {
			return err
		}
	}
	return nil
}

// workerCodeWait is how long workerCode waits for a change. Nothing signals that the last run of an
// old version has ended, so this is also how soon a worker unloads it.
const workerCodeWait = 30 * time.Second

// workerCode lists the code that a worker must serve. After a wait, it returns the unchanged list,
// and the worker's next request gets the new one.
func (s *Server) workerCode(w http.ResponseWriter, r *http.Request, req *apitype.WorkerCodeRequest) (*apitype.WorkerCode, error) {
	snap, err := s.readWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View.Watching()
	doc := &apitype.WorkerCode{Versions: map[string]apitype.WorkerVersion{}}
	add := func(d *state.Deployment, version *state.DeployedVersion) {
		doc.Versions[version.Code] = apitype.WorkerVersion{Deployment: d.Name, Bundle: version.BlobKey, Imports: apitype.OrEmpty(version.Imports),
			Environment: string(version.Environment), Variables: v.ImportEnv(req.WorkspaceID, version.Code)}
	}
	for d, version := range v.NeededVersions(req.WorkspaceID) {
		add(d, version)
	}
	if d, version := v.DeploymentByCode(req.WorkspaceID, req.Include); version != nil {
		add(d, version)
	}
	digest := sha256.New()
	fmt.Fprint(digest, v.EnvFingerprint(req.WorkspaceID), doc.Versions) // maps are printed in order
	if doc.Digest = hex.EncodeToString(digest.Sum(nil)); doc.Digest != req.Digest {
		return doc, nil
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, workerCodeWait)
	defer cancel()
	_ = v.Changed().Wait(ctx)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout))
	return doc, nil
}
