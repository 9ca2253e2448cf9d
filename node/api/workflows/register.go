package workflows

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

func RegisterManifests(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RegisterManifestsRequest) error {
	q := &deployments.RegisterManifests{RequestID: req.RequestID, Workspace: req.WorkspaceID, Worker: req.Worker}
	q.Modules = definition.ParseManifests(b, "manifests")
	if err := b.Err(); err != nil {
		return err
	}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ArchiveModule(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ArchiveModuleRequest) error {
	q := &deployments.ArchiveModule{RequestID: req.RequestID, Workspace: req.WorkspaceID,
		Module: req.ModuleName}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
