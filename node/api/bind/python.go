package bind

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/tidwall/gjson"
)

// pythonValue is a value in the format of API responses, plus the fields that responses omit. The
// client in the Python package sends arguments in this form, so that they arrive just as they do
// between tasks. Bytes are stored as blobs first.
//
// The Exact field and some fragments hold pickles, so a client that may send them can run code on
// the nodes.
type pythonValue struct {
	Data       json.RawMessage   `json:"data"`         // in the executor format, unless stored in a blob
	Key        string            `json:"key"`          // key of that blob
	Size       int64             `json:"size"`         // size of that blob in bytes
	Exact      string            `json:"exact"`        // the pickle; see state.Value
	CacheKey   string            `json:"cacheKey"`     // state.Value.Key
	Canonical  string            `json:"canonicalKey"` // state.Value.Canonical
	Holds      []string          `json:"holds"`        // state.Holds
	References []pythonReference `json:"references"`
}

type pythonReference struct {
	Type        string          `json:"type"` // execution | input | asset | fragment
	ExecutionID string          `json:"executionId"`
	Module      string          `json:"module"`
	Target      string          `json:"target"`
	InputID     string          `json:"inputId"`
	AssetID     string          `json:"assetId"`
	Format      string          `json:"format"`
	BlobKey     string          `json:"blobKey"`
	Size        int64           `json:"size"`
	Metadata    json.RawMessage `json:"metadata"`
}

// maxMetadata is the size limit of each part of a value other than its JSON, in bytes.
const maxMetadata = 4 << 10

// maxDescription is the size limit of all those parts together, which no change of the state could
// hold. Decoding a list of references takes up to 50 times its size.
const maxDescription = 2 * state.MaxEntry

// FromPython decodes a value as the Python client encodes it, and reports whether it is valid.
func FromPython(text string) (Argument, bool) {
	if len(text) > maxDescription && len(text)-len(gjson.Get(text, "data").Raw) > maxDescription {
		return Argument{}, false
	}
	var in pythonValue
	if json.Unmarshal([]byte(text), &in) != nil || (in.Data == nil) == (in.Key == "") || in.Key != "" && blob.CheckKey(in.Key) != nil ||
		len(in.Exact) > maxMetadata || len(in.CacheKey) > 64 || len(in.Canonical) > 128 || in.Size < 0 {
		return Argument{}, false
	}
	out := Argument{Text: in.Data, Key: in.CacheKey, Extra: state.Value{BlobKey: in.Key, Size: in.Size, Pickle: in.Exact, Canonical: in.Canonical, Holds: state.NewHolds(in.Holds)}}
	for _, r := range in.References {
		ref := state.Reference{Kind: r.Type}
		switch r.Type {
		case "fragment":
			if blob.CheckKey(r.BlobKey) != nil || len(r.Metadata) > maxMetadata || len(r.Format) > maxMetadata || r.Size < 0 {
				return Argument{}, false
			}
			ref.Format, ref.BlobKey, ref.Size, ref.Metadata = r.Format, r.BlobKey, r.Size, r.Metadata
		case state.KindExecution:
			ref.ID, ref.Module, ref.Target = r.ExecutionID, r.Module, r.Target
		case state.KindInput:
			ref.ID = r.InputID
		case state.KindAsset:
			ref.ID = r.AssetID
		}
		if ref.ID == "" && ref.BlobKey == "" {
			return Argument{}, false
		}
		out.Extra.References = append(out.Extra.References, ref)
	}
	if n := len(out.Extra.References); n > 0 && out.Extra.References[n-1].Layout().Graph {
		out.Extra.Pickle = "" // it would be loaded instead of the graph
	}
	return out, true
}
