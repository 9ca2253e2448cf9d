package values

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/asset"
)

// NewAssetReference returns the document for an asset reference. If the asset is unknown, it uses
// the details stored in ref.
func NewAssetReference(v *state.View, ref state.Reference) apitype.AssetReference {
	doc := apitype.AssetReference{Type: state.KindAsset, AssetID: ref.ID, Asset: apitype.AssetSummary{Name: apitype.OrNil(ref.Name), TotalCount: ref.Count, TotalSize: ref.Size}}
	doc.Asset.Expired = ref.BlobKey == state.ExpiredKey
	a := v.Asset(ref.ID)
	if a == nil {
		return doc
	}
	doc.Asset.Name, doc.Asset.TotalCount, doc.Asset.TotalSize = apitype.OrNil(a.Name), a.Count, a.Size
	if e := a.Entry; e != nil && !doc.Asset.Expired {
		doc.Asset.Entry = &apitype.AssetEntry{Path: e.Path, BlobKey: e.BlobKey, Size: e.Size, Metadata: metadataJSON(e.Metadata)}
	}
	return doc
}

func metadataJSON(data []byte) json.RawMessage {
	if len(data) == 0 {
		return json.RawMessage("{}")
	}
	return RawJSON(data)
}

// ExecutionAssets returns the assets that an execution created.
func ExecutionAssets(v *state.View, e state.ExecutionID) map[string]apitype.AssetSummary {
	docs := map[string]apitype.AssetSummary{}
	for p := range v.PersistedBy(e) {
		docs[p.Asset] = NewAssetReference(v, state.Reference{ID: p.Asset, BlobKey: p.BlobKey}).Asset
	}
	return docs
}

// Asset serves a single asset.
func Asset(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Asset, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	a, err := access.Asset(snap.View, r.PathValue("asset"))
	if err != nil {
		return nil, err
	}
	doc, err := AssetFiles(r.Context(), s, a.BlobKey)
	if err != nil {
		return nil, err
	}
	return &doc, nil
}

func AssetFiles(ctx context.Context, s *base.Service, key string) (doc apitype.Asset, err error) {
	content, _, err := s.Blobs.Open(ctx, key)
	if err != nil {
		return doc, err
	}
	defer content.Close()
	data, err := io.ReadAll(io.LimitReader(content, asset.MaxListBytes+1))
	if err != nil {
		return doc, err
	}
	list, err := asset.Decode(data)
	doc.Name, doc.Entries = list.Name, make(map[string]apitype.AssetFile, len(list.Entries))
	for path, e := range list.Entries {
		if e.Metadata == nil {
			e.Metadata = map[string]any{}
		}
		doc.Entries[path] = apitype.AssetFile{BlobKey: e.BlobKey, Size: e.Size, Metadata: e.Metadata}
	}
	return doc, err
}
