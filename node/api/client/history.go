package client

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// HistoryChange is a change to the archiving and retention settings. Nil fields are left unchanged.
// Without a workspace, the change applies to the whole mesh; ArchiveAfterMs always does.
type HistoryChange struct {
	Workspace, Workflow                         string // id; module/target
	ArchiveAfterMs, KeepMs, KeepRuns, KeepBytes *int64
	// PackAfterMs is the former name of ArchiveAfterMs, and is used if that is nil.
	PackAfterMs *int64
}

// History returns statistics about archived runs.
func (c *Client) History(ctx context.Context) (Document[History], error) {
	doc, err := read[History](ctx, c, "/api/history", nil)
	if err != nil {
		return doc, err
	}
	var legacy struct{ PackAfterMs int64 } // the name used by the oldest nodes
	err = json.Unmarshal(doc.Raw, &legacy)
	doc.Value.ArchiveAfterMs = cmp.Or(doc.Value.ArchiveAfterMs, legacy.PackAfterMs)
	doc.Value.PackAfterMs = doc.Value.ArchiveAfterMs
	return doc, err
}

// SetHistory changes how long finished runs stay in memory, and their retention.
func (c *Client) SetHistory(ctx context.Context, h HistoryChange) error {
	req := apitype.SetHistoryRequest{WorkspaceID: h.Workspace, Workflow: h.Workflow, ArchiveAfterMs: cmp.Or(h.ArchiveAfterMs, h.PackAfterMs),
		KeepMs: h.KeepMs, KeepRuns: h.KeepRuns, KeepBytes: h.KeepBytes}
	return c.change(ctx, "/api/set_history", req, nil)
}
