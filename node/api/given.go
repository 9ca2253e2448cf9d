package api

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// givenValue is a value as documents show it, with what they leave out. The client in the Python package sends arguments in this form,
// so that they arrive as they do between tasks. Bytes are stored as blobs before.
//
// An exact form is a pickle, and so are some fragments: a client that may send them may run code on the nodes.
type givenValue struct {
	Data       json.RawMessage  `json:"data"`         // in the form of executors, unless it is in a blob
	Key        string           `json:"key"`          // of that blob
	Size       int64            `json:"size"`         // of that blob, bytes
	Exact      string           `json:"exact"`        // see state.Value
	CacheKey   string           `json:"cacheKey"`     // state.Value.Key
	Canonical  string           `json:"canonicalKey"` // state.Value.Canonical
	References []givenReference `json:"references"`
}

type givenReference struct {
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

// maxBeside bounds, in bytes, each thing that is said about a value beside its JSON.
const maxBeside = 4 << 10

// parseGiven reads the text of a givenValue.
func parseGiven(text string) (argument, bool) {
	var in givenValue
	if json.Unmarshal([]byte(text), &in) != nil || (in.Data == nil) == (in.Key == "") || in.Key != "" && blob.CheckKey(in.Key) != nil ||
		len(in.Exact) > maxBeside || len(in.CacheKey) > 64 || len(in.Canonical) > 64 || in.Size < 0 {
		return argument{}, false
	}
	out := argument{text: in.Data, key: in.CacheKey, beside: state.Value{BlobKey: in.Key, Size: in.Size, Exact: in.Exact, Canonical: in.Canonical}}
	for _, r := range in.References {
		ref := state.Reference{Kind: r.Type}
		switch r.Type {
		case "fragment":
			if blob.CheckKey(r.BlobKey) != nil || len(r.Metadata) > maxBeside || len(r.Format) > maxBeside || r.Size < 0 {
				return argument{}, false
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
			return argument{}, false
		}
		out.beside.References = append(out.beside.References, ref)
	}
	return out, true
}

// store makes the value of an argument. Its blobs must exist, and are kept until the run refers to them.
func (s *Server) store(ctx context.Context, a argument) (state.Value, error) {
	v := a.beside
	var blobs []string
	if v.BlobKey != "" {
		blobs = append(blobs, v.BlobKey)
	}
	for _, r := range v.References {
		if r.BlobKey != "" {
			blobs = append(blobs, r.BlobKey)
		}
	}
	if len(blobs) > 0 {
		if err := s.Blobs.Hold(ctx, blobs); err != nil {
			return v, err
		}
	}
	if a.text != nil {
		stored, err := s.StoreValue(ctx, a.text)
		if err != nil {
			return v, err
		}
		v.Data, v.BlobKey, v.Size = stored.Data, stored.BlobKey, stored.Size
	}
	v.Key = a.key
	return v, nil
}
