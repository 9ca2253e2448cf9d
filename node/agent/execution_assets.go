package agent

import (
	"errors"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// UploadBlob stores a file.
func (rl *relay) UploadBlob(path string, reply func(string, error)) {
	rl.values.files.UploadBlob(rl.ctx, path, reply)
}

// DownloadBlob writes a blob to a file of the execution.
func (rl *relay) DownloadBlob(key, path string, part protocol.ByteRange, reply func(error)) {
	rl.values.files.DownloadBlob(rl.ctx, key, path, part, reply)
}

// PersistAsset creates an asset: it stores the file list and asks the leader to create the asset's
// row.
func (rl *relay) PersistAsset(req protocol.AssetRequest, reply func(protocol.AssetReply, error)) {
	rl.effects.do(func() {
		list, err := rl.values.files.AssetList(rl.ctx, req)
		var r *assets.PersistAsset
		if err == nil {
			r, err = rl.cfg.Values.StoreAssetList(rl.ctx, list)
		}
		if err != nil {
			reply(protocol.AssetReply{}, err)
			return
		}
		r.Execution = rl.id
		rl.outbox.sendRequest(r, func(decided core.Reply) {
			p := decided.To(r)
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
func (rl *relay) GetAsset(id string, reply func(protocol.AssetEntries, error)) {
	rl.effects.do(func() {
		request := &assets.UseAsset{Execution: rl.id, Asset: id}
		rl.outbox.sendRequest(request, func(decided core.Reply) {
			p := decided.To(request)
			if p.Err != nil {
				message := p.Err.Message
				if p.Err.Code == core.CodeNotFound {
					message = "not_found: " + message
				}
				reply(protocol.AssetEntries{}, errors.New(message))
				return
			}
			rl.effects.do(func() { reply(rl.cfg.Values.AssetEntries(rl.ctx, p.Response.Asset.BlobKey)) })
		})
	})
}
