package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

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

func (r *KeepUpload) decide(d *decision) (Response, error) {
	if _, err := d.workspace(r.Workspace); err != nil {
		return Response{}, err
	}
	a, err := d.putAsset(r.Workspace, &PersistAsset{Name: r.Entry.Path, Count: 1, Size: r.Entry.Size, BlobKey: r.BlobKey, Entry: &r.Entry})
	if err != nil {
		return Response{}, err
	}
	updated := *a
	updated.UsedAt = d.now + UploadWindow
	d.Put(&updated)
	d.Put(&state.Request{Kind: state.RequestUpload, Workspace: r.Workspace, ID: d.owner() + a.ID, ExpiresAt: updated.UsedAt})
	ref := a.Reference()
	return Response{Asset: &ref}, nil
}

// ReleaseUploads ends the UploadWindow of assets, so that they are kept only if a row refers to them.
type ReleaseUploads struct {
	Assets []string
}

func (r *ReleaseUploads) decide(d *decision) (Response, error) {
	for _, id := range r.Assets {
		if a := d.Asset(id); a != nil && a.UsedAt > d.now {
			updated := *a
			updated.UsedAt = d.now
			d.Put(&updated)
		}
	}
	return Response{}, nil
}
