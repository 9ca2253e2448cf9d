package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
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
	doc := s.neededCode(v, req.WorkspaceID, req.Include)
	if doc.Digest != req.Digest {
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

// codeListTTL is how long a list of needed code is reused, unless the deployments or variables change.
// Making one reads all unfinished executions, and hundreds of workers may ask for it.
const codeListTTL = 10 * time.Second

// maxCodeLists is the number of workspaces whose lists are cached.
const maxCodeLists = 64

// codeList is a cached result of neededCode, with what it depends on.
type codeList struct {
	doc          *apitype.WorkerCode
	deployments  []*state.Deployment // every write of a row makes a new one
	env, include string
	madeAt       time.Time
}

// neededCode returns the code that workers must serve. The result is shared, and must not be modified.
func (s *Server) neededCode(v *state.View, workspace, include string) *apitype.WorkerCode {
	list := codeList{deployments: slices.Collect(v.Deployments(workspace)), env: v.EnvFingerprint(workspace), include: include, madeAt: time.Now()}
	if old, ok := s.codeLists.Get(workspace); ok && time.Since(old.madeAt) < codeListTTL && slices.Equal(old.deployments, list.deployments) && old.env == list.env && old.include == include {
		return old.doc
	}
	doc := &apitype.WorkerCode{Versions: map[string]apitype.WorkerVersion{}}
	add := func(d *state.Deployment, version *state.DeployedVersion) {
		doc.Versions[version.Code] = apitype.WorkerVersion{Deployment: d.Name, Bundle: version.BlobKey, Imports: apitype.OrEmpty(version.Imports),
			Environment: string(version.Environment), Variables: v.ImportEnv(workspace, version.Code)}
	}
	for d, version := range v.NeededVersions(workspace) {
		add(d, version)
	}
	if d, version := v.DeploymentByCode(workspace, include); version != nil {
		add(d, version)
	}
	digest := sha256.New()
	fmt.Fprint(digest, list.env, doc.Versions) // maps are printed in order
	doc.Digest, list.doc = hex.EncodeToString(digest.Sum(nil)), doc
	s.codeLists.Add(workspace, list)
	return doc
}
