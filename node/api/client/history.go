package client

import (
	"cmp"
	"context"
	"encoding/json"
)

// HistoryChange says what is to hold from now on: fields that are nil stay. Without a workspace it is the mesh's, ArchiveAfterMs in any
// case.
type HistoryChange struct {
	Workspace, Workflow                         string // id; module/target
	ArchiveAfterMs, KeepMs, KeepRuns, KeepBytes *int64
	// PackAfterMs is the former name of ArchiveAfterMs, and is used if that is nil.
	PackAfterMs *int64
}

// History reads how much is archived.
func (c *Client) History(ctx context.Context) (Document[History], error) {
	doc, err := read[History](ctx, c, "/api/history", nil)
	if err != nil {
		return doc, err
	}
	var former struct{ PackAfterMs int64 } // as the oldest nodes name it
	err = json.Unmarshal(doc.Raw, &former)
	doc.Value.ArchiveAfterMs = cmp.Or(doc.Value.ArchiveAfterMs, former.PackAfterMs)
	doc.Value.PackAfterMs = doc.Value.ArchiveAfterMs
	return doc, err
}

// SetHistory changes how long finished runs stay in memory, and what is kept of them.
func (c *Client) SetHistory(ctx context.Context, h HistoryChange) error {
	body := map[string]any{}
	for name, value := range map[string]*int64{"archiveAfterMs": cmp.Or(h.ArchiveAfterMs, h.PackAfterMs), "keepMs": h.KeepMs, "keepRuns": h.KeepRuns, "keepBytes": h.KeepBytes} {
		if value != nil {
			body[name] = *value
		}
	}
	if h.Workspace != "" {
		body["workspaceId"] = h.Workspace
	}
	if h.Workflow != "" {
		body["workflow"] = h.Workflow
	}
	return c.change(ctx, "/api/set_history", body, nil)
}
