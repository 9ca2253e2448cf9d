package node

import (
	"context"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// restoreAudit completes the audit entries that a crash has interrupted.
func (n *Node) restoreAudit(ctx context.Context) {
	if err := base.RestoreAudit(ctx, n.audit, replica{n}, n.archive); err != nil {
		n.log.Error("failed to restore the last submissions in the audit log; the next start retries", "error", err)
	}
}

// auditUndo records that a task has undone a generation of a once= key.
func (n *Node) auditUndo(r *once.UndoOnceInTask, resp once.ChangeResponse) {
	err := n.audit.Append(audit.Entry{Time: time.Now().UnixMilli(), Who: "task " + r.Execution, Request: "coflux.forget_undone()", Outcome: audit.Allowed,
		About: map[string]string{"workspaceId": resp.WorkspaceID, "key": r.Key, "generation": strconv.Itoa(resp.Once.Generation)}})
	if err != nil {
		n.log.Error("failed to write an undone key to the audit log", "key", r.Key, "error", err)
	}
}
