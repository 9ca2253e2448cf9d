package state

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/mesh/oncegap"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// onceStatusHeld selects the keys whose calls are held, whatever their records say.
const onceStatusHeld = "held"

// OnceGaps serves the gaps of the workspaces that the caller may see.
func OnceGaps(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.OnceGapsQuery) (*apitype.OnceGaps, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	return &apitype.OnceGaps{Gaps: VisibleOnceGaps(snap.View, WorkspacesDoc(snap.View, access), int(q.Limit))}, nil
}

func VisibleOnceGaps(v *state.View, visible map[string]apitype.Workspace, limit int) []apitype.OnceGap {
	return oncegap.Describe(v, limit, func(workspace string) *state.OnceGap {
		if _, ok := visible[workspace]; !ok {
			return nil
		}
		return v.OnceGap(workspace)
	})
}

// heldOnceKeys returns a page of the keys whose calls are held. Each names the first of its calls.
func heldOnceKeys(v *state.View, q *apitype.OnceKeysQuery) *apitype.OnceKeys {
	doc, count, previous := &apitype.OnceKeys{Keys: []apitype.OnceKey{}}, 0, ""
	for key, e := range v.HeldOnceCalls(q.WorkspaceID, q.Prefix, q.After) {
		if key == previous {
			continue
		}
		if count, previous = count+1, key; count <= int(q.Limit) {
			doc.Keys = append(doc.Keys, apitype.OnceKey{Key: key, Status: onceStatusHeld, Target: e.Target, StepID: e.ID().StepID().String(), ChangedAt: e.CreatedAt})
			continue
		}
		if doc.Next = doc.Keys[len(doc.Keys)-1].Key; q.After != "" {
			break // counting on every page would take quadratic time
		}
		doc.Total = count
	}
	return doc
}

// heldOnceKey returns the document of a key whose call is held, or nil.
func heldOnceKey(v *state.View, workspace, key string) *apitype.OnceKey {
	if page := heldOnceKeys(v, &apitype.OnceKeysQuery{WorkspaceID: workspace, Prefix: key, Limit: 1}); len(page.Keys) > 0 && page.Keys[0].Key == key {
		return &page.Keys[0]
	}
	return nil
}

func ReleaseOnceKeys(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ReleaseOnceKeysRequest) (*apitype.ReleasedOnceKeys, error) {
	if req.All && len(req.Keys) > 0 || len(req.Keys) > apitype.OnceReleaseBatchSize {
		return nil, base.Invalid("keys", "invalid", fmt.Sprintf("pass either up to %d keys, or all", apitype.OnceReleaseBatchSize))
	}
	for _, key := range req.Keys {
		if err := once.CheckOnceKey(key); err != nil {
			return nil, err
		}
	}
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	doc, keys := &apitype.ReleasedOnceKeys{}, slices.Sorted(slices.Values(req.Keys))
	for key := range snap.View.HeldOnceCalls(req.WorkspaceID, "", "") {
		if _, found := slices.BinarySearch(keys, key); found || req.All {
			doc.Calls++
		}
	}
	if record := base.RequestAuditRecord(r); record != nil {
		if record.About["calls"] = strconv.Itoa(doc.Calls); req.All {
			record.About["all"] = "true"
		} else {
			record.About["keys"] = strings.Join(req.Keys, ", ")
		}
	}
	release := &once.ReleaseOnceKeys{Workspace: req.WorkspaceID, Keys: req.Keys, All: req.All}
	if _, err := s.DecideAsCaller(w, r, release); err != nil {
		return nil, err
	}
	return doc, s.WaitApplied(r.Context(), w)
}
