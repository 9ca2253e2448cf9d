package node

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// auditTimeout is how long an audit log query waits for unresponsive nodes.
const auditTimeout = 5 * time.Second

// localAudit returns the entries of this node's audit log that match q.
func (n *Node) localAudit(q audit.Query) ([]audit.Entry, error) {
	entries, err := n.audit.Read(q)
	for i := range entries {
		entries[i].Node = n.cfg.Name
	}
	return entries, err
}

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

// AuditLog queries the audit logs of all nodes.
func (n nodes) AuditLog(ctx context.Context, q audit.Query) (entries []audit.Entry, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	entries, err := n.localAudit(q)
	if err != nil {
		n.log.Error("cannot read the audit log", "error", err)
		missing = append(missing, n.cfg.Name)
	}
	var mu sync.Mutex // guards both results
	var wg sync.WaitGroup
	for _, m := range n.gossip.Members() {
		if m.Self || n.members.Removed(m.ID) {
			continue
		}
		wg.Go(func() {
			var peerEntries []audit.Entry
			err := n.peers.PostJSON(ctx, m.ID, pathAudit, q, &peerEntries)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				n.log.Warn("failed to fetch a node's audit log", "node", m.Name, "error", err)
				missing = append(missing, m.Name)
			}
			entries = append(entries, peerEntries...)
		})
	}
	wg.Wait()
	slices.Sort(missing)
	return audit.Newest(entries, q.Limit), missing
}

// AuditCount counts the matching entries in the audit logs of all nodes.
func (n nodes) AuditCount(ctx context.Context, q audit.Query) (total int, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	members := n.gossip.Members()
	counts, errs := make([]int, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if m.Self {
			wg.Go(func() { counts[i], errs[i] = n.audit.Count(q) })
		} else if !n.members.Removed(m.ID) {
			wg.Go(func() { errs[i] = n.peers.PostJSON(ctx, m.ID, pathAuditCount, q, &counts[i]) })
		}
	}
	wg.Wait()
	for _, count := range counts {
		total += count
	}
	return total, errors.Join(errs...) == nil
}
