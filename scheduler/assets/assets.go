package assets

import (
	"encoding/hex"
	"math/big"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// PersistAsset creates an asset for an execution from a stored file list. The same list always
// yields the same asset, so the request is idempotent.
type PersistAsset struct {
	// Session is the fencing token of the agent that runs Execution.
	Session, Execution string
	// The remaining fields are the same as in state.Asset.
	Name    string
	Count   int
	Size    int64
	BlobKey string
	Entry   *state.AssetEntry
}

// Response refers to the asset that a request has created or used.
type Response struct {
	Asset *state.Reference `codec:"as,omitempty"`
}

func (r *PersistAsset) SessionField() *string { return &r.Session }

func (r *PersistAsset) Decide(d *core.Decision) (Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	a, err := PutAsset(d, e.Workspace, r)
	if err != nil {
		return Response{}, err
	}
	d.Touch(a)
	d.Put(&state.PersistedAsset{Execution: e.ID().String(), Asset: a.ID, BlobKey: a.BlobKey})
	ref := a.Reference()
	return Response{Asset: &ref}, nil
}

// PutAsset creates the row of an asset if necessary, makes the asset available to the workspace,
// and returns the row.
func PutAsset(d *core.Decision, workspace string, r *PersistAsset) (*state.Asset, error) {
	id, ok := AssetID(r.BlobKey)
	textLen := len(r.Name)
	if r.Entry != nil {
		textLen += len(r.Entry.Path) + len(r.Entry.Metadata)
	}
	switch {
	case !ok || r.Count < 1 || r.Size < 0 || (r.Entry != nil) != (r.Count == 1):
		return nil, core.Refuse(core.CodeBadRequest, "invalid asset: %d files of %d bytes with file list %q", r.Count, r.Size, r.BlobKey)
	case textLen > core.MaxAssetText:
		return nil, core.Refuse(core.CodeTooLarge, "the asset name, or the path and metadata of its file, total %d bytes: the maximum is %d", textLen, core.MaxAssetText)
	}
	a := d.Asset(id)
	if a != nil && a.BlobKey != r.BlobKey {
		return nil, core.Refuse(core.CodeBadRequest, "another asset already has ID %s", id)
	}
	project := d.Project(workspace)
	if a == nil {
		a = &state.Asset{ID: id, Name: r.Name, Count: r.Count, Size: r.Size, BlobKey: r.BlobKey, Entry: r.Entry, UsedAt: d.Now, Projects: []string{project}}
	}
	if !a.VisibleTo(project) || !slices.Contains(a.Workspaces, workspace) {
		shared := *a
		if !a.VisibleTo(project) {
			shared.Projects = appendIfMissing(a.Projects, project)
		}
		shared.Workspaces = appendIfMissing(a.Workspaces, workspace)
		a = &shared
		d.Put(a)
	}
	return a, nil
}

// appendIfMissing returns list if it contains item, and otherwise a copy with item appended.
func appendIfMissing(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(slices.Clone(list), item)
}

// AssetID returns the ID of the asset whose file list has the given blob key. It uses 90 bits of
// the key, so the ID is the same wherever the asset is created.
func AssetID(blobKey string) (id string, ok bool) {
	raw, err := hex.DecodeString(blobKey)
	if err != nil || len(raw) != 32 {
		return "", false
	}
	n, base, digit := new(big.Int).SetBytes(raw), big.NewInt(int64(len(state.IDAlphabet))), new(big.Int)
	buf := []byte{'A'}
	for range 16 {
		n.DivMod(n, base, digit)
		buf = append(buf, state.IDAlphabet[digit.Int64()])
	}
	return string(buf), true
}

// UseAsset lets an execution read an asset, and records the dependency.
type UseAsset struct {
	Session, Execution string
	Asset              string
}

func (r *UseAsset) SessionField() *string { return &r.Session }

func (r *UseAsset) Decide(d *core.Decision) (Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	ref, err := d.RequireAsset(e.Workspace, r.Asset)
	if err != nil {
		return Response{}, err
	}
	if !d.HasDependency(e.ID().String(), ref.ID) {
		d.Put(&state.Dependency{Execution: e.ID().String(), On: ref.ID, BlobKey: ref.BlobKey})
	}
	return Response{Asset: &ref}, nil
}

// DeleteAssets deletes assets that no row or pack referred to when the leader scanned them. The
// leader makes this request itself.
//
// There is no reference counting. Each value that refers to an asset names the asset's file list,
// and only such values keep the asset alive. The leader periodically scans a snapshot and its packs
// for unreferenced lists. Any reference written after that snapshot has updated UsedAt, which may
// lag by AssetTouchInterval so that a wide fan-out writes it only once. Therefore only assets last
// used before Before are removed, and no reference ever dangles.
type DeleteAssets struct {
	Assets []string
	Before int64
}

// AssetGCCutoff returns the value of DeleteAssets.Before for a snapshot that was taken at the given
// log time.
func AssetGCCutoff(readAt int64) int64 { return readAt - core.AssetTouchInterval }

func (r *DeleteAssets) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, id := range r.Assets {
		if a := d.Asset(id); a != nil && a.UsedAt < r.Before {
			d.Delete(a)
		}
	}
	return core.NoResponse{}, nil
}
