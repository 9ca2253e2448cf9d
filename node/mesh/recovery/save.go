package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/backup"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

const (
	// leaseRenewInterval is how often blob leases are renewed.
	leaseRenewInterval = blob.Lease / 4
	// maxBackupAttempts limits how many times a backup is attempted when blobs are removed
	// concurrently.
	maxBackupAttempts = 3
)

// Saver creates backups of a running mesh.
type Saver struct {
	Store      *state.Store
	Router     *peers.Router
	Blobs      Blobs
	Referenced func(ctx context.Context, v *state.View, nodes []string) (map[string]bool, error) // maintenance.Jobs.Referenced
	Archive    *archive.Reader
	ClusterID  func() string // the mesh's ID
	Version    string        // this program's version
	Scratch    string        // a directory for temporary files
	Log        hclog.Logger
}

// Blobs reads the blobs of the mesh, and leases them.
type Blobs interface {
	Open(ctx context.Context, key string) (io.ReadCloser, int64, error)
	Hold(ctx context.Context, keys []string) error
}

// Save writes the state, including everything committed before the call, and the blobs that it
// references, except those in the base backup. The mesh keeps running, and removes none of these
// blobs until they are written.
func (s *Saver) Save(ctx context.Context, w io.Writer, q apitype.BackupQuery) error {
	excluded := map[string]bool{}
	if q.Without != "" {
		keys, err := s.Archive.References(ctx, q.Without)
		if err != nil {
			return err
		}
		for _, key := range keys {
			excluded[key] = true
		}
	}
	var claim blob.Claim
	defer claim.Release()
	ctx = claim.Context(ctx)
	frozen, view, keys, err := s.freezeAndLease(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for clock.Sleep(ctx, leaseRenewInterval) {
			if err := s.Blobs.Hold(ctx, keys); err != nil && ctx.Err() == nil {
				s.Log.Warn("cannot renew the blob leases of a backup in progress; its blobs may be deleted", "error", err)
			}
		}
	}()
	info := newBackupInfo(view)
	info.Base, info.BaseName, info.ClusterID, info.Version = q.Base, q.BaseName, s.ClusterID(), s.Version
	keep := func(key string) bool { return !excluded[key] }
	return writeBackup(ctx, w, backupParts{info: info, state: frozen, keys: keys, includes: keep, open: s.Blobs.Open, scratch: s.Scratch})
}

// backupParts are the parts of a backup.
type backupParts struct {
	info     backup.Info
	state    *state.Frozen
	keys     []string              // all blobs that the state references
	includes func(key string) bool // reports whether the backup itself contains a blob
	open     func(ctx context.Context, key string) (io.ReadCloser, int64, error)
	scratch  string // a directory for a temporary file
}

// writeBackup writes a backup to w. Nothing is written to w after it returns.
func writeBackup(ctx context.Context, w io.Writer, p backupParts) error {
	out, err := backup.NewWriter(w, p.info)
	if err != nil {
		return err
	}
	if err = writeState(out, p.state, p.scratch); err == nil {
		err = out.Keys(p.keys)
	}
	for _, key := range p.keys {
		if err == nil && p.includes(key) {
			err = writeBlob(ctx, out, key, p.open)
		}
	}
	if err != nil {
		out.Abort()
		return err
	}
	return out.Close()
}

// freezeAndLease returns the current state and the keys of all blobs that it references, after
// leasing those blobs.
func (s *Saver) freezeAndLease(ctx context.Context) (*state.Frozen, *state.View, []string, error) {
	for attempt := 1; ; attempt++ {
		if _, err := s.Router.LinearizableView(ctx); err != nil {
			return nil, nil, nil, err
		}
		frozen := s.Store.Freeze()
		view := frozen.View()
		referenced, err := s.Referenced(ctx, view, nil)
		keys := slices.Sorted(maps.Keys(referenced))
		if err == nil {
			err = s.Blobs.Hold(ctx, keys)
		}
		if err == nil || attempt == maxBackupAttempts || !errors.Is(err, blob.ErrNotFound) {
			return frozen, view, keys, err
		}
	}
}

// newBackupInfo returns the backup.Info that describes v.
func newBackupInfo(v *state.View) backup.Info {
	info := backup.Info{ID: ulid.Make().String(), Index: v.Index(), SavedAt: time.Now().UnixMilli()}
	for row := range v.Rows() {
		switch row := row.(type) {
		case *state.Workspace:
			info.Workspaces++
		case *state.Run:
			info.Runs++
		case *state.Pack:
			info.PackedRuns += row.Count()
		case *state.Asset:
			info.Assets++
		case *state.Secret:
			info.Secrets++
		}
	}
	return info
}

// writeState writes the tables through a temporary file, because their size must be written first.
func writeState(out *backup.Writer, frozen *state.Frozen, scratch string) error {
	f, err := os.CreateTemp(scratch, ".backup-*")
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil { // freed when the last handle is closed
		return fmt.Errorf("write the state: %w", err)
	}
	size, err := frozen.WriteTo(f)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	return out.State(size, f)
}

func writeBlob(ctx context.Context, out *backup.Writer, key string, open func(context.Context, string) (io.ReadCloser, int64, error)) error {
	content, size, err := open(ctx, key)
	if err != nil {
		return err
	}
	defer content.Close()
	return out.Blob(key, size, content)
}
