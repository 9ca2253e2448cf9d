package api

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

var onceStatuses = []state.OnceStatus{state.OnceRunning, state.OnceSucceeded, state.OnceFailed, state.OnceUnknown, state.OnceErased}

// onceKeys serves a page of the keys of a workspace.
func (s *Server) onceKeys(w http.ResponseWriter, r *http.Request, q *apitype.OnceKeysQuery) (*apitype.OnceKeys, error) {
	status := state.OnceStatus(q.Status)
	if status != "" && !slices.Contains(onceStatuses, status) {
		return nil, invalid("status", "invalid", strconv.Quote(q.Status)+" is not the status of a key: use running, succeeded, failed, unknown or erased")
	}
	snap, err := s.readWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	doc := &apitype.OnceKeys{Keys: []apitype.OnceKey{}}
	for k := range snap.View.OnceKeys(q.WorkspaceID, q.Prefix, q.After) {
		if status != "" && k.Status != status {
			continue
		}
		if len(doc.Keys) == int(q.Limit) {
			doc.Next = doc.Keys[len(doc.Keys)-1].Key
			break
		}
		doc.Keys = append(doc.Keys, newOnceKeyDoc(k))
	}
	return doc, nil
}

// onceKey serves one key.
func (s *Server) onceKey(w http.ResponseWriter, r *http.Request, q *apitype.OnceKeyQuery) (*apitype.OnceKey, error) {
	snap, err := s.readWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	k := snap.View.OnceKey(q.WorkspaceID, q.Key)
	if k == nil {
		return nil, scheduler.OnceKeyNotFound(q.Key)
	}
	return new(newOnceKeyDoc(k)), nil
}

func newOnceKeyDoc(k *state.OnceKey) apitype.OnceKey {
	doc := apitype.OnceKey{Key: k.Key, Status: string(k.Status), Target: k.Target, ChangedAt: k.UsedAt}
	if k.Execution != "" {
		doc.StepID = k.Owner().StepID().String()
	}
	if k.Status != state.OnceRunning {
		doc.ExpiresAt = k.UsedAt + scheduler.OnceKeyLifetime
	}
	if k.Value != nil {
		doc.Result = preview.Arguments([]state.Value{*k.Value})
	}
	return doc
}

func (s *Server) forgetOnce(w http.ResponseWriter, r *http.Request, req *apitype.ForgetOnceRequest) error {
	if err := scheduler.CheckOnceKey(req.Key); err != nil {
		return err
	}
	if record := requestAuditRecord(r); record != nil {
		record.About["key"] = req.Key
	}
	q := &scheduler.ForgetOnce{RequestID: req.RequestID, Workspace: req.WorkspaceID, Key: req.Key}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
