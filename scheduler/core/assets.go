package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// AssetTouchInterval is how far an asset's UsedAt may lag behind the last row that refers to
	// the asset, in milliseconds of log time.
	AssetTouchInterval = 5 * 60 * 1000
	// MaxAssetText limits the size, in bytes, of the non-numeric fields in an asset's row.
	MaxAssetText = 16 << 10
)

// Touch records that a row referring to the asset is being written now.
func (d *Decision) Touch(a *state.Asset) {
	if d.Now-a.UsedAt >= d.Sizes.AssetTouch {
		updated := *a
		updated.UsedAt = d.Now
		d.Put(&updated)
	}
}

// RequireAsset returns a reference to an asset of the workspace's project, for a row that is being written
// now.
func (d *Decision) RequireAsset(workspace, id string) (state.Reference, error) {
	a := d.Asset(id)
	if a == nil || !a.VisibleTo(d.Project(workspace)) {
		return state.Reference{}, Refuse(CodeNotFound, "asset %s does not exist", id)
	}
	d.Touch(a)
	return a.Reference(), nil
}

// Resolve returns a value in its stored form, with the metadata of its asset references filled in.
// It refuses a value that refers to an asset that does not exist, or to an input that does not
// exist for the workspace.
func (d *Decision) Resolve(workspace string, value state.Value) (state.Value, error) {
	if value.Expired() {
		return value, Refuse(CodeBadRequest, "the value has expired under the retention settings: provide it again")
	}
	cloned := false // copy on write: the request's value must not change
	for i, r := range value.References {
		switch r.Kind {
		case state.KindInput:
			if err := d.RequireUnpacked(workspace, state.ExtractRunID(r.ID)); err != nil {
				return value, err
			}
			if query.VisibleInput(&d.View, workspace, r.ID) == nil {
				return value, Refuse(CodeNotFound, "input %s does not exist", r.ID)
			}
		case state.KindAsset:
			ref, err := d.RequireAsset(workspace, r.ID)
			if err != nil {
				return value, err
			}
			if !cloned {
				value.References, cloned = slices.Clone(value.References), true
			}
			value.References[i] = ref
		}
	}
	return value, nil
}

func (d *Decision) ResolveAll(workspace string, values []state.Value) ([]state.Value, error) {
	out := slices.Clone(values)
	for i := range out {
		var err error
		if out[i], err = d.Resolve(workspace, out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}
