package deploy

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

func Env(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.EnvVar, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	doc := map[string]apitype.EnvVar{}
	var hidden []string
	for workspace := range snap.View.Lineage(id) {
		own := snap.View.LatestEnv(workspace.ID)
		for _, v := range own.Vars {
			if slices.Contains(hidden, v.Name) {
				continue
			}
			owner := snap.View.VariableOwner(workspace.ID, v.Name)
			entry, overridden := doc[v.Name]
			if !overridden {
				entry = apitype.EnvVar{
					Value:       v.Value,
					WorkspaceID: workspace.ID,
					SetAt:       v.SetAt,
					SetBy:       apitype.OrNil(v.SetBy),
				}
				entry.Deployment = owner
			} else if entry.WorkspaceID == id && entry.BaseSource == nil {
				entry.BaseSource = &owner
			}
			doc[v.Name] = entry
		}
		hidden = append(hidden, own.Hidden...)
	}
	return doc, nil
}

func ChangeEnv(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ChangeEnvRequest) (*apitype.EnvChanged, error) {
	q := &deployments.ChangeEnv{RequestID: req.RequestID, Workspace: req.WorkspaceID, Delete: req.Delete}
	names := slices.Sorted(maps.Keys(req.Set))
	for _, name := range names {
		q.Set = append(q.Set, state.EnvVar{Name: name, Value: req.Set[name]})
	}
	base.RequestAuditRecord(r).AddNames("set", names)
	base.RequestAuditRecord(r).AddNames("delete", req.Delete)
	if req.RefuseSecrets {
		if err := refuseSecrets(s, w, r, q); err != nil {
			return nil, err
		}
	}
	if err := s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID); err != nil {
		return nil, err
	}
	// The change has been made, so a failed read must not fail the request.
	var queued *apitype.QueuedRuns
	snap, err := s.State.Read(r.Context(), true)
	if err == nil {
		queued = queuedRuns(snap.View, snap.View, q.Workspace, "") // the change itself rewrites no run
	}
	warnings := apitype.OrEmpty(s.Modules.AwaitEnv(r.Context(), q.Workspace))
	return &apitype.EnvChanged{Warnings: warnings, Queued: queued}, nil
}

// refuseSecrets refuses a variable that would show a secret to everyone who can read the workspace.
// The caller learns nothing that WorkerSecrets would not return.
func refuseSecrets(s *base.Service, w http.ResponseWriter, r *http.Request, q *deployments.ChangeEnv) error {
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return err
	}
	for workspace := range snap.View.Lineage(q.Workspace) {
		for secret := range snap.View.Secrets(workspace.ID) {
			value, err := s.Secrets.Open(workspace.ID, secret.Name, secret.Sealed)
			i := slices.IndexFunc(q.Set, func(v state.EnvVar) bool { return strings.Contains(v.Value, value) })
			if err == nil && i >= 0 {
				message := "the value of " + q.Set[i].Name + " contains the secret " + secret.Name
				return base.Invalid("set", "secret", message)
			}
		}
	}
	return nil
}

// WorkerSecrets returns the secrets that a worker's project lists. A worker can get the same values
// by declaring them for a task.
func WorkerSecrets(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WorkerSecretsRequest) ([]apitype.WorkerSecret, error) {
	base.RequestAuditRecord(r).AddNames("names", req.Names)
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	secrets := []apitype.WorkerSecret{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(req.Names))) {
		if !auth.ValidSecret(name) {
			return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "a secret's name must consist of letters, digits and _, and must not start with a digit"}
		}
		secrets = append(secrets, s.ResolveSecret(snap.View, req.WorkspaceID, name))
	}
	return secrets, nil
}
