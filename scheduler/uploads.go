package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// UploadWindow is how long a file that was uploaded is kept if no run takes it, milliseconds.
const UploadWindow = 24 * 60 * 60 * 1000

// KeepUpload makes an asset of a file that a client has uploaded. A repeat keeps it for longer.
type KeepUpload struct {
	Workspace string
	// BlobKey is that of the asset's list.
	BlobKey string
	Entry   state.AssetEntry
}

func (r *KeepUpload) decide(d *decision) (Answer, error) {
	if _, err := d.workspace(r.Workspace); err != nil {
		return Answer{}, err
	}
	a, err := d.putAsset(r.Workspace, &PersistAsset{Name: r.Entry.Path, Count: 1, Size: r.Entry.Size, BlobKey: r.BlobKey, Entry: &r.Entry})
	if err != nil {
		return Answer{}, err
	}
	kept := *a
	kept.UsedAt = d.now + UploadWindow
	d.Put(&kept)
	d.Put(&state.Request{Kind: state.RequestUpload, Workspace: r.Workspace, ID: d.owner() + a.ID, ExpiresAt: kept.UsedAt})
	ref := a.Reference()
	return Answer{Asset: &ref}, nil
}
