package pyexec

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// assetPaths maps paths in the asset to files. The first protocol version sends a list, whose files
// are stored under their base names.
type assetPaths map[string]string

func (p *assetPaths) UnmarshalJSON(data []byte) error {
	var list []string
	if json.Unmarshal(data, &list) != nil {
		return json.Unmarshal(data, (*map[string]string)(p))
	}
	*p = assetPaths{}
	for _, path := range list {
		name := filepath.Base(path)
		if other, ok := (*p)[name]; ok && other != path {
			return fmt.Errorf("the asset would have two files with the path %s: store them with upload_blob, and pass entries with distinct paths", name)
		}
		(*p)[name] = path
	}
	return nil
}

func onPersistAsset(x *execution, id int64, params json.RawMessage) error {
	var p struct {
		Paths    assetPaths                 `json:"paths"`
		Metadata *struct{ Name *string }    `json:"metadata"`
		Entries  map[string]json.RawMessage `json:"entries"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.recordFiles(true, slices.Collect(maps.Values(p.Paths))...)
	req := protocol.AssetRequest{Files: p.Paths, Entries: p.Entries}
	if p.Metadata != nil {
		req.Name = p.Metadata.Name
	}
	slot := x.exec.replies.ordered(id, "persist_error")
	x.call(func(h protocol.Caller) {
		h.PersistAsset(req, func(r protocol.AssetReply, err error) { slot.reply(r, err) })
	})
	return nil
}

func onGetAsset(x *execution, id int64, params json.RawMessage) error {
	var p struct {
		AssetID string `json:"asset_id"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	slot := x.exec.replies.ordered(id, "get_asset_error")
	x.call(func(h protocol.Caller) {
		h.GetAsset(p.AssetID, func(r protocol.AssetEntries, err error) { slot.reply(r, err) })
	})
	return nil
}

func onUploadBlob(x *execution, id int64, params json.RawMessage) error {
	var p struct {
		SourcePath string `json:"source_path"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.recordFiles(true, p.SourcePath)
	slot := x.exec.replies.unordered(id, "upload_error")
	x.call(func(h protocol.Caller) {
		h.UploadBlob(p.SourcePath, func(key string, err error) {
			slot.reply(map[string]string{"blob_key": key}, err)
		})
	})
	return nil
}

func onDownloadBlob(x *execution, id int64, params json.RawMessage) error {
	var p struct {
		BlobKey    string `json:"blob_key"`
		TargetPath string `json:"target_path"`
		protocol.ByteRange
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	if p.Offset < 0 || p.Length != nil && *p.Length < 0 {
		return &protocol.RequestError{Code: "download_error", Message: "the offset and length of a byte range must not be negative"}
	}
	x.recordFiles(false, p.TargetPath)
	slot := x.exec.replies.unordered(id, "download_error")
	x.call(func(h protocol.Caller) {
		h.DownloadBlob(p.BlobKey, p.TargetPath, p.ByteRange, func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}
