package agent

import (
	"errors"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// UploadBlob stores a file.
func (e *execution) UploadBlob(path string, reply func(string, error)) {
	e.files.UploadBlob(e.ctx, path, reply)
}

// DownloadBlob writes a blob to a file of the execution.
func (e *execution) DownloadBlob(key, path string, part protocol.ByteRange, reply func(error)) {
	e.files.DownloadBlob(e.ctx, key, path, part, reply)
}

// PersistAsset creates an asset: it stores the file list and asks the leader to create the asset's
// row.
func (e *execution) PersistAsset(req protocol.AssetRequest, reply func(protocol.AssetReply, error)) {
	e.do(func() {
		list, err := e.files.AssetList(e.ctx, req)
		var r *assets.PersistAsset
		if err == nil {
			r, err = e.a.Values.StoreAssetList(e.ctx, list)
		}
		if err != nil {
			reply(protocol.AssetReply{}, err)
			return
		}
		r.Execution = e.id
		e.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply(protocol.AssetReply{}, errors.New(p.Err.Message))
				return
			}
			ref, err := values.EncodeReference(*p.Response.Asset)
			reply(protocol.AssetReply{AssetID: p.Response.Asset.ID, Reference: ref}, err)
		})
	})
}

// GetAsset reads an asset's file list and records the asset as a dependency of the execution.
func (e *execution) GetAsset(id string, reply func(protocol.AssetEntries, error)) {
	e.do(func() {
		e.sendRequest(&assets.UseAsset{Execution: e.id, Asset: id}, func(p core.Reply) {
			if p.Err != nil {
				message := p.Err.Message
				if p.Err.Code == core.CodeNotFound {
					message = "not_found: " + message
				}
				reply(protocol.AssetEntries{}, errors.New(message))
				return
			}
			e.do(func() { reply(e.a.Values.AssetEntries(e.ctx, p.Response.Asset.BlobKey)) })
		})
	})
}
