package pyexec

import (
	"errors"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func (h *testHost) PersistAsset(_ protocol.AssetRequest, reply func(protocol.AssetReply, error)) {
	reply(protocol.AssetReply{}, errors.New("storage is not available"))
}

func (h *testHost) GetAsset(id string, reply func(protocol.AssetEntries, error)) {
	reply(protocol.AssetEntries{}, errors.New("not_found: asset "+id+" does not exist"))
}

func (h *testHost) UploadBlob(_ string, reply func(string, error)) {
	reply("", errors.New("storage is not available"))
}

func (h *testHost) DownloadBlob(key, _ string, _ protocol.ByteRange, reply func(error)) {
	reply(errors.New("blob not found: " + key))
}
