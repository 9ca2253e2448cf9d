package values

import (
	"context"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
)

// StoreArgument converts an argument to a stored value. Its blobs must exist, and are protected
// from garbage collection until the run refers to them.
func StoreArgument(ctx context.Context, s *base.Service, a bind.Argument) (state.Value, error) {
	if blobs := slices.Collect(state.BlobKeys(a.Extra)); len(blobs) > 0 {
		if err := s.Blobs.Hold(ctx, blobs); err != nil {
			return state.Value{}, err
		}
	}
	return StoreArgumentUnchecked(ctx, s, a)
}

// StoreArgumentUnchecked converts an argument to a stored value, without checking its blobs.
func StoreArgumentUnchecked(ctx context.Context, s *base.Service, a bind.Argument) (state.Value, error) {
	v := a.Extra
	if a.Text != nil {
		stored, err := s.StoreValue(ctx, a.Text)
		if err != nil {
			return v, err
		}
		v.Data, v.BlobKey, v.Size = stored.Data, stored.BlobKey, stored.Size
	}
	v.Key = a.Key
	return v, nil
}
