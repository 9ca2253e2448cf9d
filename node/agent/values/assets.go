package values

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// AssetList returns an asset's file list. All the files are stored, and are retained until a row
// refers to them.
func (f *Files) AssetList(ctx context.Context, req protocol.AssetRequest) (asset.List, error) {
	list := asset.List{Name: req.Name, Entries: map[string]asset.Entry{}}
	if req.Name != nil && *req.Name == "" {
		list.Name = nil
	}
	toRenew := map[string]bool{}
	for path, raw := range req.Entries {
		var entry asset.Entry
		if err := json.Unmarshal(raw, &entry); err != nil {
			return list, fmt.Errorf("%s: %w", path, err)
		}
		size, leased, ok := f.size(entry.BlobKey)
		if ok {
			entry.Size = size
		}
		if !leased {
			toRenew[entry.BlobKey] = true
		}
		list.Entries[path] = entry
	}
	for _, name := range slices.Sorted(maps.Keys(req.Files)) {
		if !filepath.IsLocal(name) || filepath.Clean(name) != name {
			return list, fmt.Errorf("%q is not a valid path in an asset: it must not contain \"..\" or start with a slash", name)
		}
		if _, ok := list.Entries[name]; ok {
			return list, fmt.Errorf("the asset would have two files with the path %s: store them with upload_blob, and pass entries with distinct paths", name)
		}
		key, err := f.upload(ctx, req.Files[name])
		if err != nil {
			return list, err
		}
		size, _, _ := f.size(key)
		list.Entries[name] = asset.Entry{BlobKey: key, Size: size, Metadata: FileMetadata(name)}
	}
	err := f.store.Blobs.Hold(ctx, slices.Collect(maps.Keys(toRenew)))
	return list, err
}

// FileMetadata returns the metadata of a file stored under name: its media type, if the name
// implies one.
func FileMetadata(name string) map[string]any {
	mediaType, _, _ := strings.Cut(mime.TypeByExtension(filepath.Ext(name)), ";")
	if mediaType == "" {
		return nil
	}
	return map[string]any{"type": mediaType}
}

// StoreAssetList stores an asset's file list and returns the request that creates its row.
func (v Store) StoreAssetList(ctx context.Context, list asset.List) (*assets.PersistAsset, error) {
	data, err := asset.Encode(list)
	if err != nil {
		return nil, err
	}
	r := &assets.PersistAsset{Count: len(list.Entries), Size: list.Size()}
	if list.Name != nil {
		r.Name = *list.Name
	}
	if path, entry, ok := list.SingleFile(); ok {
		metadata, _ := json.Marshal(entry.Metadata) // cannot fail: decoded from JSON or built here
		r.Entry = &state.AssetEntry{Path: path, BlobKey: entry.BlobKey, Size: entry.Size, Metadata: metadata}
	}
	r.BlobKey, _, err = v.Blobs.Put(ctx, bytes.NewReader(data))
	return r, err
}

// AssetEntries reads an asset's file list.
func (v Store) AssetEntries(ctx context.Context, key string) (protocol.AssetEntries, error) {
	file, err := v.Blobs.Path(ctx, key)
	if err != nil {
		return protocol.AssetEntries{}, fmt.Errorf("cannot fetch the asset's file list: %w", err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return protocol.AssetEntries{}, fmt.Errorf("read the asset's file list: %w", err)
	}
	var list protocol.AssetEntries
	err = json.Unmarshal(data, &list)
	return list, err
}
