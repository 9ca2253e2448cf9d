package overview

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/telemetry/support"
)

// diagnosticsTimeout is how long a node waits for the diagnostics of the others.
const diagnosticsTimeout = 2 * readyTimeout

// lastBackupFile is an empty file in the data directory that is touched after each backup.
const lastBackupFile = "last-backup"

// RecordBackup records that this node has sent a complete backup.
func (n *Nodes) RecordBackup() {
	if err := os.WriteFile(filepath.Join(n.Config.DataDir, lastBackupFile), nil, 0o600); err != nil {
		n.Log.Warn("cannot record the time of the backup", "error", err)
	}
}

func (n *Nodes) localDiagnostics(ctx context.Context) (d apitype.NodeDiagnostics) {
	d.Temporary = n.Config.Temporary
	d.Unenforced = config.Unenforced
	if ready, reason := n.Ready(ctx); !ready {
		d.NotReady = reason
	}
	if n.Modules.Pool != nil {
		d.ImportErrors = n.Modules.Pool.Catalog.ImportErrors()
		d.ImportWarnings = n.Modules.CurrentWarnings()
	}
	if m := n.Retention(); m != nil {
		d.Collection = m.Collection(ctx)
	}
	if info, err := os.Stat(filepath.Join(n.Config.DataDir, lastBackupFile)); err == nil {
		d.LastBackup = info.ModTime().UnixMilli()
	}
	if n.Config.TLSCert == "" {
		return d // the mesh renews its own certificates
	}
	if cert, err := tls.LoadX509KeyPair(n.Config.TLSCert, n.Config.TLSKey); err != nil {
		d.CertificateError = err.Error()
	} else {
		d.CertificateExpires = cert.Leaf.NotAfter.UnixMilli()
	}
	return d
}

func (n *Nodes) localSupport(context.Context) apitype.NodeSupport {
	s := apitype.NodeSupport{Settings: map[string]string{}, Log: n.Config.RecentLog.String()}
	for name, value := range n.Config.Flags {
		s.Settings[name] = support.Mask(value)
	}
	return s
}

// Diagnostics collects the diagnostics of all nodes.
func (n *Nodes) Diagnostics(ctx context.Context) []apitype.NodeDiagnostics {
	return collect(
		ctx,
		n,
		pathDiagnostics,
		n.localDiagnostics,
		func(d *apitype.NodeDiagnostics, m gossip.Member, err string) {
			d.ID = m.ID
			d.Name = m.Name
			d.Error = err
		},
	)
}

// Support collects the settings and logs of all nodes.
func (n *Nodes) Support(ctx context.Context) []apitype.NodeSupport {
	return collect(ctx, n, pathSupport, n.localSupport, func(s *apitype.NodeSupport, m gossip.Member, err string) {
		s.ID, s.Name, s.Error = m.ID, m.Name, err
	})
}

// collect gets a document from every member concurrently, and calls annotate with the outcome.
func collect[T any](
	ctx context.Context,
	n *Nodes,
	path string,
	local func(context.Context) T,
	annotate func(*T, gossip.Member, string),
) []T {
	ctx, cancel := context.WithTimeout(ctx, diagnosticsTimeout)
	defer cancel()
	var members []gossip.Member
	for _, m := range n.Gossip.Members() {
		if !n.Members.Removed(m.ID) {
			members = append(members, m)
		}
	}
	docs := make([]T, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			errMsg := ""
			if m.Self {
				docs[i] = local(ctx)
			} else if m.State == gossip.Gone {
				errMsg = "it has been offline since " + m.Since.UTC().Format(time.DateTime) + " UTC"
			} else if err := n.Peers.GetJSON(ctx, m.ID, path, &docs[i]); err != nil {
				errMsg = "it did not respond: " + err.Error()
			}
			annotate(&docs[i], m, errMsg)
		})
	}
	wg.Wait()
	return docs
}
