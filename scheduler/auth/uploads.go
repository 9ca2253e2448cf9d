package auth

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// UploadWindow is how long an uploaded file is kept if no run uses it, in milliseconds.
const UploadWindow = 24 * 60 * 60 * 1000

// KeepUpload creates an asset from a file that a client has uploaded. Repeating the request extends
// its retention.
type KeepUpload struct {
	Workspace string
	// BlobKey is the key of the asset's entry list.
	BlobKey string
	Entry   state.AssetEntry
}

func (r *KeepUpload) Decide(d *core.Decision) (assets.Response, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return assets.Response{}, err
	}
	a, err := assets.PutAsset(d, r.Workspace,
		&assets.PersistAsset{Name: r.Entry.Path, Count: 1, Size: r.Entry.Size, BlobKey: r.BlobKey, Entry: &r.Entry})
	if err != nil {
		return assets.Response{}, err
	}
	updated := *a
	updated.UsedAt = d.Now + UploadWindow
	d.Put(&updated)
	d.Put(&state.Request{Kind: state.RequestUpload, Workspace: r.Workspace, ID: owner(d) + a.ID, ExpiresAt: updated.UsedAt})
	ref := a.Reference()
	return assets.Response{Asset: &ref}, nil
}

// ReleaseUploads ends the UploadWindow of assets, so that they are kept only if a row refers to them.
type ReleaseUploads struct {
	Assets []string
}

func (r *ReleaseUploads) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, id := range r.Assets {
		if a := d.Asset(id); a != nil && a.UsedAt > d.Now {
			updated := *a
			updated.UsedAt = d.Now
			d.Put(&updated)
		}
	}
	return core.NoResponse{}, nil
}
