package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

func (s *Server) registerManifests(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.RegisterManifests{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName)}
	q.Worker = b.String("worker", fields.WorkerID, fields.MaxName)
	q.Modules = definition.ParseManifests(b, "manifests")
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}

func (s *Server) archiveModule(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	q := &scheduler.ArchiveModule{RequestID: b.RequestID(), Workspace: b.RequiredString("workspaceId", fields.PlainText, fields.MaxName),
		Module: b.RequiredString("moduleName", fields.ModuleName, fields.MaxName)}
	return s.changeWorkspace(w, r, b, q.Workspace, q, &q.RequestID)
}
