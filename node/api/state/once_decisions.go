package state

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

func ForgetOnce(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ForgetOnceRequest) error {
	if req.Generation != 0 {
		return base.Invalid("generation", "invalid", "generation applies only to /api/undo_once")
	}
	if err := once.CheckOnceKey(req.Key); err != nil {
		return err
	}
	if record := base.RequestAuditRecord(r); record != nil {
		record.About["key"] = req.Key
	}
	q := &once.ForgetOnce{RequestID: req.RequestID, Workspace: req.WorkspaceID, Key: req.Key}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// UndoOnce starts a new generation of a key.
func UndoOnce(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ForgetOnceRequest) (*apitype.UndoneOnceKey, error) {
	if err := once.CheckOnceKey(req.Key); err != nil {
		return nil, err
	}
	if record := base.RequestAuditRecord(r); record != nil {
		record.About["key"] = req.Key
	}
	q := &once.UndoOnce{RequestID: req.RequestID, Workspace: req.WorkspaceID, Key: req.Key, Generation: req.Generation}
	reply, err := s.DecideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.UndoneOnceKey{Key: req.Key, Generation: reply.Once.Generation, Warning: reply.Once.Warning}, s.WaitApplied(r.Context(), w)
}

// RecordOnce sets keys as succeeded or closed.
func RecordOnce(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RecordOnceRequest) (*apitype.RecordedOnceKeys, error) {
	if len(req.Keys) == 0 || len(req.Keys) > apitype.RecordOnceBatch {
		return nil, base.Invalid("keys", "invalid", fmt.Sprintf("keys takes 1 to %d keys, not %d: send more in several requests", apitype.RecordOnceBatch, len(req.Keys)))
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, req.WorkspaceID); err != nil {
		return nil, err
	}
	q := &once.RecordOnce{RequestID: req.RequestID, Workspace: req.WorkspaceID}
	var names []string
	for _, given := range req.Keys {
		entry, err := recordedKey(ctx, s, given, req.Closed)
		if err != nil {
			return nil, err
		}
		q.Keys, names = append(q.Keys, entry), append(names, given.Key)
	}
	if record := base.RequestAuditRecord(r); record != nil {
		record.About["keys"], record.About["closed"] = strings.Join(names, ", "), strconv.FormatBool(req.Closed)
	}
	reply, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	doc := &apitype.RecordedOnceKeys{Skipped: map[string]string{}}
	for key, status := range reply.Once.Skipped {
		doc.Skipped[key] = string(status)
	}
	return doc, s.WaitApplied(r.Context(), w)
}

// recordedKey validates a key, and stores its result.
func recordedKey(
	ctx context.Context,
	s *base.Service,
	given apitype.RecordedOnceKey,
	closed bool,
) (once.RecordedKey, error) {
	entry := once.RecordedKey{Key: given.Key}
	if closed && given.Value != "" {
		return entry, base.Invalid("keys", "invalid", fmt.Sprintf("the key %.250q has a value, but a closed key has no result", given.Key))
	}
	if !closed {
		argument, err := bind.FromJSON([]byte(cmp.Or(given.Value, "null")))
		if err != nil || len(argument.Extra.References) > 0 {
			return entry, base.Invalid("keys", "invalid", fmt.Sprintf("the value of the key %.250q must be plain JSON, without files", given.Key))
		}
		value, err := values.StoreArgument(ctx, s, argument)
		if err != nil {
			return entry, err
		}
		entry.Value = &value
	}
	return entry, once.CheckRecordedKey(entry)
}
