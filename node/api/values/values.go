package values

import (
	"encoding/json"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

func ValueFormats(*base.Service, http.ResponseWriter, *http.Request) (apitype.ValueFormats, error) {
	return apitype.ValueFormats{Layouts: true}, nil
}

// NewActor returns the actor for a creator: the holder of a token, a webhook, or a user
// authenticated by an issuer. It returns nil if there was no token.
func NewActor(v *state.View, creator string) *apitype.Actor {
	if creator == "" {
		return nil
	}
	name := archive.Creator(v, creator)
	if user, ok := core.CreatorUser(creator); ok {
		return &apitype.Actor{Type: "user", ExternalID: user, Name: name}
	}
	if hook, ok := triggers.ParseWebhookCreator(creator); ok {
		return &apitype.Actor{Type: "webhook", ExternalID: hook, Name: name}
	}
	return &apitype.Actor{Type: "token", ExternalID: creator, Name: name}
}

func newReference(v *state.View, ref state.Reference) any {
	if ref.Kind == "input" {
		return apitype.InputReference{Type: ref.Kind, InputID: ref.ID}
	}
	if ref.Kind == "fragment" {
		metadata := json.RawMessage("{}")
		if len(ref.Metadata) > 0 {
			metadata = RawJSON(ref.Metadata)
		}
		return apitype.FragmentReference{
			Type:     ref.Kind,
			Format:   ref.Format,
			BlobKey:  ref.BlobKey,
			Size:     ref.Size,
			Metadata: metadata,
			Text:     NonFiniteName(ref.BlobKey),
		}
	}
	if ref.Kind == state.KindAsset {
		return NewAssetReference(v, ref)
	}
	return apitype.ExecutionReference{Type: ref.Kind, ExecRef: NewExecRef(v, ref.ID, ref.Module, ref.Target)}
}

func NewValueDoc(v *state.View, in *state.Value) *apitype.ValueDoc {
	in = in.ForDisplay()
	out := &apitype.ValueDoc{Type: "raw", Data: RawJSON(in.Data), References: []any{}}
	if in.BlobKey != "" {
		out = &apitype.ValueDoc{Type: "blob", Key: in.BlobKey, Size: in.Size, References: []any{}}
	}
	out.Masked = in.Sealed != nil || in.Display != nil
	for _, ref := range in.References {
		out.References = append(out.References, newReference(v, ref))
	}
	if in.Expired() { // clients of every version then fail to load it, and the web UI shows the rest
		out.Type, out.Key = "blob", apitype.ExpiredKey
		return out
	}
	describeParts(in.References, out.References)
	return out
}

// NewExecRef returns a reference to an execution. If the execution is known, its own module and
// target replace the given ones.
func NewExecRef(v *state.View, id, module, target string) apitype.ExecRef {
	ref := apitype.ExecRef{ExecutionID: id, Module: module, Target: target}
	if parsed, ok := state.ParseExecutionID(id); ok {
		if e := v.Execution(parsed); e != nil {
			ref.Module, ref.Target = e.Module, e.Target
		}
	}
	return ref
}

// RawJSON returns data, or null if data is not valid JSON, so that it cannot corrupt the enclosing
// document.
func RawJSON(data []byte) json.RawMessage {
	if !json.Valid(data) {
		return json.RawMessage("null")
	}
	return data
}

// NewResultDoc returns the document for a result, or nil if r is nil.
func NewResultDoc(v *state.View, r *state.Result) any {
	if r == nil {
		return nil
	}
	name := r.Type.String()
	switch r.Type {
	case state.ResultValue:
		value := r.Value
		if value == nil {
			value = &state.Value{Data: []byte("null")}
		}
		return apitype.ValueResult{Type: name, Value: NewValueDoc(v, value)}
	case state.ResultError:
		out := apitype.ErrorResult{Type: name, Retry: attemptOrNil(r.Retry)}
		if r.Error != nil {
			out.Error, out.Retryable = NewErrorDoc(r.Error), r.Error.Retryable
		}
		return out
	case state.ResultRecurred, state.ResultSuspended:
		return apitype.ContinuedResult{Type: name, Successor: r.Retry}
	case state.ResultDeferred, state.ResultCached, state.ResultSpawned:
		out := apitype.LinkedResult{Type: name, Execution: NewExecRef(v, r.Link, "", "")}
		if id, ok := state.ParseExecutionID(r.Link); ok {
			out.Result = NewResultDoc(v, query.Outcome(v, id))
		}
		return out
	case state.ResultCancelled:
		return apitype.CancelledResult{Type: name, Reason: r.Reason}
	default:
		return apitype.LostResult{Type: name, Retry: attemptOrNil(r.Retry), Reason: r.Reason}
	}
}

func attemptOrNil(n int) *int {
	if n == 0 {
		return nil
	}
	return &n
}

func NewErrorDoc(e *state.Error) apitype.Failure {
	out := apitype.Failure{Type: e.Type, Message: e.Message, Frames: []apitype.Frame{}}
	for _, f := range e.Frames {
		out.Frames = append(out.Frames, apitype.Frame{File: f.File, Line: f.Line, Name: apitype.OrNil(f.Name), Code: apitype.OrNil(f.Code)})
	}
	return out
}
