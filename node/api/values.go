package api

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler"
)

// newActor returns the actor for a creator: the holder of a token, a webhook, or a user
// authenticated by an issuer. It returns nil if there was no token.
func newActor(v *state.View, creator string) *apitype.Actor {
	if creator == "" {
		return nil
	}
	name := archive.Creator(v, creator)
	if user, ok := scheduler.CreatorUser(creator); ok {
		return &apitype.Actor{Type: "user", ExternalID: user, Name: name}
	}
	if hook, ok := scheduler.ParseWebhookCreator(creator); ok {
		return &apitype.Actor{Type: "webhook", ExternalID: hook, Name: name}
	}
	return &apitype.Actor{Type: "token", ExternalID: creator, Name: name}
}

// valueDoc is a value: raw with Data, or blob with Key and Size.
type valueDoc struct {
	Type       string          `json:"type"`           // raw or blob
	Data       json.RawMessage `json:"data,omitempty"` // as Python encodes it: an object is {"type":"dict","items":[key, value, ...]}
	Key        string          `json:"key,omitempty"`  // key of the blob that holds data too large to inline
	Size       int64           `json:"size,omitempty"` // size of that blob in bytes
	References []any           `json:"references"`     // what the data refers to with {"type":"ref","index":...}
}

type executionReference struct {
	Type string `json:"type"`
	apitype.ExecRef
}

// fragmentReference refers to binary data that is stored in a blob, outside the JSON of a value.
type fragmentReference struct {
	Type     string          `json:"type"`
	Format   string          `json:"format"`
	BlobKey  string          `json:"blobKey"`
	Size     int64           `json:"size"`
	Metadata json.RawMessage `json:"metadata"`
}

// inputReference refers to an input.
type inputReference struct {
	Type    string `json:"type"`
	InputID string `json:"inputId"`
}

func newReference(v *state.View, ref state.Reference) any {
	if ref.Kind == "input" {
		return inputReference{ref.Kind, ref.ID}
	}
	if ref.Kind == "fragment" {
		metadata := json.RawMessage("{}")
		if len(ref.Metadata) > 0 {
			metadata = rawJSON(ref.Metadata)
		}
		return fragmentReference{ref.Kind, ref.Format, ref.BlobKey, ref.Size, metadata}
	}
	if ref.Kind == state.KindAsset {
		return newAssetReference(v, ref)
	}
	return executionReference{ref.Kind, newExecRef(v, ref.ID, ref.Module, ref.Target)}
}

// The documents for a result, by result type.
type (
	valueResult struct {
		Type      string         `json:"type"` // value
		CreatedBy *apitype.Actor `json:"createdBy"`
		Value     *valueDoc      `json:"value"`
	}
	errorResult struct {
		Type      string          `json:"type"` // error
		CreatedBy *apitype.Actor  `json:"createdBy"`
		Error     apitype.Failure `json:"error"`
		Retry     *int            `json:"retry"`     // the next attempt, or null if there is none
		Retryable *bool           `json:"retryable"` // result of the task's own retry condition, or null if it has none
	}
	// lostResult is a timeout or an abandonment.
	lostResult struct {
		Type      string         `json:"type"` // timeout or abandoned
		CreatedBy *apitype.Actor `json:"createdBy"`
		Retry     *int           `json:"retry"` // the next attempt, or null if there is none
		Reason    string         `json:"reason,omitempty"`
	}
	// continuedResult is a recurrence or suspension, which is followed by another attempt.
	continuedResult struct {
		Type      string         `json:"type"` // recurred or suspended
		CreatedBy *apitype.Actor `json:"createdBy"`
		Successor int            `json:"successor"` // the next attempt
	}
	// linkedResult takes its outcome from another execution. Result is that outcome, once there is
	// one.
	linkedResult struct {
		Type      string          `json:"type"` // deferred, cached or spawned
		CreatedBy *apitype.Actor  `json:"createdBy"`
		Execution apitype.ExecRef `json:"execution"`
		Result    any             `json:"result"`
	}
	cancelledResult struct {
		Type      string         `json:"type"` // cancelled
		CreatedBy *apitype.Actor `json:"createdBy"`
		Reason    string         `json:"reason,omitempty"`
	}
)

func newValueDoc(v *state.View, in *state.Value) *valueDoc {
	out := &valueDoc{Type: "raw", Data: rawJSON(in.Data), References: []any{}}
	if in.BlobKey != "" {
		out = &valueDoc{Type: "blob", Key: in.BlobKey, Size: in.Size, References: []any{}}
	}
	for _, ref := range in.References {
		out.References = append(out.References, newReference(v, ref))
	}
	return out
}

// newExecRef returns a reference to an execution. If the execution is known, its own module and
// target replace the given ones.
func newExecRef(v *state.View, id, module, target string) apitype.ExecRef {
	ref := apitype.ExecRef{ExecutionID: id, Module: module, Target: target}
	if parsed, ok := state.ParseExecutionID(id); ok {
		if e := v.Execution(parsed); e != nil {
			ref.Module, ref.Target = e.Module, e.Target
		}
	}
	return ref
}

// rawJSON returns data, or null if data is not valid JSON, so that it cannot corrupt the enclosing
// document.
func rawJSON(data []byte) json.RawMessage {
	if !json.Valid(data) {
		return json.RawMessage("null")
	}
	return data
}

// newResultDoc returns the document for a result, or nil if r is nil.
func newResultDoc(v *state.View, r *state.Result) any {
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
		return valueResult{Type: name, Value: newValueDoc(v, value)}
	case state.ResultError:
		out := errorResult{Type: name, Retry: attemptOrNil(r.Retry)}
		if r.Error != nil {
			out.Error, out.Retryable = newErrorDoc(r.Error), r.Error.Retryable
		}
		return out
	case state.ResultRecurred, state.ResultSuspended:
		return continuedResult{Type: name, Successor: r.Retry}
	case state.ResultDeferred, state.ResultCached, state.ResultSpawned:
		out := linkedResult{Type: name, Execution: newExecRef(v, r.Link, "", "")}
		if id, ok := state.ParseExecutionID(r.Link); ok {
			out.Result = newResultDoc(v, scheduler.Outcome(v, id))
		}
		return out
	case state.ResultCancelled:
		return cancelledResult{Type: name, Reason: r.Reason}
	default:
		return lostResult{Type: name, Retry: attemptOrNil(r.Retry), Reason: r.Reason}
	}
}

func attemptOrNil(n int) *int {
	if n == 0 {
		return nil
	}
	return &n
}

func newErrorDoc(e *state.Error) apitype.Failure {
	out := apitype.Failure{Type: e.Type, Message: e.Message, Frames: []apitype.Frame{}}
	for _, f := range e.Frames {
		out.Frames = append(out.Frames, apitype.Frame{File: f.File, Line: f.Line, Name: apitype.OrNil(f.Name), Code: apitype.OrNil(f.Code)})
	}
	return out
}
