package overview

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/api/audit"
)

// auditTimeout is how long an audit log query waits for unresponsive nodes.
const auditTimeout = 5 * time.Second

// localAudit returns the entries of this node's audit log that match q.
func (n *Nodes) localAudit(q audit.Query) ([]audit.Entry, error) {
	entries, err := n.Audit.Read(q)
	for i := range entries {
		entries[i].Node = n.Config.Name
	}
	return entries, err
}

// AuditLog queries the audit logs of all nodes.
func (n *Nodes) AuditLog(ctx context.Context, q audit.Query) (entries []audit.Entry, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	entries, err := n.localAudit(q)
	if err != nil {
		n.Log.Error("cannot read the audit log", "error", err)
		missing = append(missing, n.Config.Name)
	}
	var mu sync.Mutex // guards both results
	var wg sync.WaitGroup
	for _, m := range n.Gossip.Members() {
		if m.Self || n.Members.Removed(m.ID) {
			continue
		}
		wg.Go(func() {
			var peerEntries []audit.Entry
			err := n.Peers.PostJSON(ctx, m.ID, pathAudit, q, &peerEntries)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				n.Log.Warn("failed to fetch a node's audit log", "node", m.Name, "error", err)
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
func (n *Nodes) AuditCount(ctx context.Context, q audit.Query) (total int, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	members := n.Gossip.Members()
	counts, errs := make([]int, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if m.Self {
			wg.Go(func() { counts[i], errs[i] = n.Audit.Count(q) })
		} else if !n.Members.Removed(m.ID) {
			wg.Go(func() { errs[i] = n.Peers.PostJSON(ctx, m.ID, pathAuditCount, q, &counts[i]) })
		}
	}
	wg.Wait()
	for _, count := range counts {
		total += count
	}
	return total, errors.Join(errs...) == nil
}
