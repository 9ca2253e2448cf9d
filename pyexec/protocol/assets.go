package protocol

import "encoding/json"

// AssetRequest requests the creation of an asset. Files are to be stored, keyed by their paths in
// the asset. Entries are already stored.
type AssetRequest struct {
	Files   map[string]string
	Name    *string
	Entries map[string]json.RawMessage // by path in the asset: [blob_key, size, metadata]
}

// ByteRange is a byte range of a blob. A nil Length means to the end.
type ByteRange struct {
	Offset int64  `json:"offset"`
	Length *int64 `json:"length"`
}

// AssetReply identifies the created asset. Reference is its representation in values.
type AssetReply struct {
	AssetID   string          `json:"asset_id"`
	Reference json.RawMessage `json:"reference"`
}

// AssetEntries are the files of an asset: a JSON object from path to [blob_key, size, metadata].
type AssetEntries struct {
	Entries json.RawMessage `json:"entries"`
}
