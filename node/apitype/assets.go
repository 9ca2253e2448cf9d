package apitype

import "encoding/json"

// Asset is a set of files.
type Asset struct {
	Name    *string              `json:"name"`
	Entries map[string]AssetFile `json:"entries"` // by path
}

// AssetFile is a file of an asset, whose content is a blob.
type AssetFile struct {
	BlobKey  string         `json:"blobKey"` // GET /blobs/KEY returns the file
	Size     int64          `json:"size"`
	Metadata map[string]any `json:"metadata"`
}

// AssetEntry is the file of a single-file asset.
type AssetEntry struct {
	Path     string          `json:"path"`
	BlobKey  string          `json:"blobKey"`
	Size     int64           `json:"size"`
	Metadata json.RawMessage `json:"metadata"`
}
