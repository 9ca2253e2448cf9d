package client

import (
	"cmp"
	"context"
	"encoding/json"
)

// Keep is what is kept of finished runs: until so many milliseconds after the end; of each workspace at most so many runs, and so
// many bytes of packs.
type Keep struct {
	KeepMs    int64 `json:"keepMs"`
	KeepRuns  int64 `json:"keepRuns"`
	KeepBytes int64 `json:"keepBytes"`
}

// History says how much is archived of a project's finished runs.
type History struct {
	ArchiveAfterMs int64 `json:"archiveAfterMs"`
	// PackAfterMs is the former name of ArchiveAfterMs. [Client.History] sets both.
	PackAfterMs int64 `json:"-"`
	Keep
	// Values are kept of archived executions for their cache keys, in the whole mesh.
	Values     int                         `json:"values"`
	Workspaces map[string]*WorkspaceRecord `json:"workspaces"` // by id
}

// WorkspaceRecord says how much is archived of a workspace.
type WorkspaceRecord struct {
	Name    string `json:"name"`
	Packs   int    `json:"packs"`   // files with archived runs
	Runs    int    `json:"runs"`    // that are archived
	Removed int    `json:"removed"` // runs that are not kept any more
	Bytes   int64  `json:"bytes"`   // of the files, each copy
	Oldest  *int64 `json:"oldest"`  // when the oldest run was created
	Keep
	// Workflows are those with bounds of their own, by module/target.
	Workflows map[string]*WorkflowKeep `json:"workflows"`
}

// WorkflowKeep are the bounds of one workflow.
type WorkflowKeep struct {
	KeepMs   *int64 `json:"keepMs"`   // null where the workspace's bound holds
	KeepRuns *int64 `json:"keepRuns"` // likewise
}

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
