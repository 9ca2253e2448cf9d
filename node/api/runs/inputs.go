package runs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// maxInputs is the maximum number of inputs listed. The Coflux-Left-Off header reports the number
// omitted.
const maxInputs = 10_000

// MaxQuestionFiles is the maximum number of assets shown with a question.
const MaxQuestionFiles = 5

// Inputs lists the open inputs of a workspace that an execution is waiting for.
func Inputs(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.InputsQuery) (map[string]apitype.InputSummary, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	doc, omitted := newInputsDoc(snap.View, workspace, cmp.Or(int(params.Limit), maxInputs))
	if omitted > 0 {
		w.Header().Set("Coflux-Left-Off", base.Decimal(omitted))
	}
	return doc, nil
}

func newInputsDoc(v *state.View, workspace string, limit int) (doc map[string]apitype.InputSummary, omitted int) {
	doc = map[string]apitype.InputSummary{}
	for in := range v.OpenInputs(workspace) {
		switch {
		case !calls.IsAwaited(v, in.ID()):
		case len(doc) == limit:
			omitted++
		default:
			doc[in.ID().String()] = apitype.InputSummary{RunID: in.Run, CreatedAt: in.CreatedAt, Title: apitype.OrNil(in.Title), Requires: apitype.NormalizeTags(in.Requires)}
		}
	}
	return doc, omitted
}

// Input serves one input as a topic.
func Input(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.InputDoc, error) {
	return showInput(s, w, r, r.PathValue("input"), true)
}

// GetInput serves the input named in the request body.
func GetInput(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.GetInputRequest) (*apitype.InputDoc, error) {
	return showInput(s, w, r, req.InputID, false)
}

func showInput(s *base.Service, w http.ResponseWriter, r *http.Request, id string, asTopic bool) (*apitype.InputDoc, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	snap.View, err = withInputRun(r.Context(), s, snap.View, id)
	if err != nil {
		return nil, err
	}
	in, err := access.Input(snap.View, id)
	if err != nil {
		return nil, err
	}
	doc := newInputDoc(snap.View, in)
	if asTopic {
		active := calls.IsAwaited(snap.View, in.ID())
		doc.Active = &active
		if in.Response == nil {
			doc.Files, doc.FileCount = latestRunAssets(snap.View, in)
		}
	}
	if doc.Response != nil && in.Response.Value != nil {
		if doc.Response.Value, err = plainValue(r.Context(), s, in.Response.Value); err != nil {
			return nil, err
		}
	}
	return doc, nil
}

// plainValue returns the JSON of an answer, loading it from its blob if necessary. It returns nil
// for null.
func plainValue(ctx context.Context, s *base.Service, v *state.Value) (json.RawMessage, error) {
	data := v.Data
	if v.BlobKey != "" {
		content, _, err := s.Blobs.Open(ctx, v.BlobKey)
		if err != nil {
			return nil, err
		}
		defer content.Close()
		if data, err = io.ReadAll(content); err != nil {
			return nil, err
		}
	}
	if string(data) == "null" {
		return nil, nil
	}
	return values.RawJSON(data), nil
}

func newInputDoc(v *state.View, in *state.Input) *apitype.InputDoc {
	doc := &apitype.InputDoc{Key: apitype.OrNil(in.Key), Template: in.Template, Placeholders: map[string]*apitype.ValueDoc{}, Schema: apitype.OrNil(in.Schema),
		Title: apitype.OrNil(in.Title), Actions: in.Actions, Requires: apitype.NormalizeTags(in.Requires), CreatedAt: in.CreatedAt}
	if len(in.Initial) > 0 {
		doc.Initial = values.RawJSON(in.Initial)
	}
	for i := range in.Placeholders {
		p := &in.Placeholders[i]
		doc.Placeholders[p.Name] = values.NewValueDoc(v, &p.Value)
	}
	if r := in.Response; r != nil {
		doc.Response = &apitype.InputResponse{Type: r.Type.String(), CreatedAt: r.CreatedAt, CreatedBy: values.NewActor(v, r.CreatedBy)}
	}
	return doc
}

// latestRunAssets returns the latest assets of an input's run that were created in the input's
// workspace, and the number of all of them.
func latestRunAssets(v *state.View, in *state.Input) (files []apitype.AssetReference, total int) {
	for e := range v.RunExecutions(in.Run, 0) {
		if e.Workspace != in.Workspace {
			continue
		}
		for p := range v.PersistedBy(e.ID()) {
			total++
			files = append(files, values.NewAssetReference(v, state.Reference{ID: p.Asset, BlobKey: p.BlobKey}))
		}
		files = files[max(0, len(files)-MaxQuestionFiles):]
	}
	slices.Reverse(files)
	return files, total
}

func newInputStatus(v *state.View, in *state.Input) apitype.InputStatus {
	out := apitype.InputStatus{Title: apitype.OrNil(in.Title)}
	if r := in.Response; r != nil {
		out.Status, out.EndedAt, out.EndedBy = apitype.OrNil(r.Type.String()), r.CreatedAt, archive.Creator(v, r.CreatedBy)
		if r.Value != nil {
			out.Answer = cmp.Or(preview.FirstLine(string(r.Value.Data)), "…") // a long answer is stored in a blob
		}
	}
	return out
}

// answeredInputs returns the questions of an execution that have been answered or dismissed.
func answeredInputs(v *state.View, e state.ExecutionID) (out []apitype.AnsweredInput) {
	for in := range v.InputsByExecution(e) {
		if in.Event == nil && in.Response != nil && in.Response.Type != state.ResponseCancelled {
			out = append(out, apitype.AnsweredInput{InputID: in.ID().String(), Question: QuestionLine(in), InputStatus: newInputStatus(v, in)})
		}
	}
	return out
}

// submittedInputs returns the inputs that an execution submitted, including those that already
// existed.
func submittedInputs(v *state.View, e state.ExecutionID) map[string]apitype.InputStatus {
	doc := map[string]apitype.InputStatus{}
	for in := range v.InputsByExecution(e) {
		if in.Event == nil {
			doc[in.ID().String()] = newInputStatus(v, in)
		}
	}
	for h := range v.Hits(e) {
		if id, ok := state.ParseInputID(h.Input); ok {
			if in := v.Input(id); in != nil && in.Event == nil {
				doc[h.Input] = newInputStatus(v, in)
			}
		}
	}
	return doc
}

// withInputRun returns v extended with the input's run, if that run is archived.
func withInputRun(ctx context.Context, s *base.Service, v *state.View, id string) (*state.View, error) {
	parsed, ok := state.ParseInputID(id)
	if !ok {
		return v, nil
	}
	return s.Archive.WithRelated(ctx, v, parsed.Run)
}

// findInput is like scope.input, for write requests. The local replica suffices if it has the
// input, because everything but the response is immutable.
func findInput(s *base.Service, r *http.Request, id string) (*state.Input, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	for _, stale := range []bool{true, false} {
		snap, err := s.State.Read(ctx, stale)
		if err != nil {
			return nil, err
		}
		view, err := withInputRun(ctx, s, snap.View, id)
		if err != nil {
			return nil, err
		}
		in, err := access.Input(view, id)
		if err == nil || !stale {
			return in, err
		}
	}
	return nil, base.NotFound("input", id)
}

// RespondInput answers an input with any JSON that its schema accepts. The answer is validated
// here, against the replicated schema. Schemas never change, so a check against any replica stays
// valid, and the scheduler only has to check that the input is still open.
func RespondInput(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RespondInputRequest) (*struct{}, error) {
	q := &calls.RespondInput{Input: req.InputID, RequestID: req.RequestID}
	in, err := findInput(s, r, q.Input)
	if err != nil {
		return nil, err
	}
	if in.Response == nil { // otherwise the request is either refused or a retry, and needs no validation
		value := req.Value
		if value == nil {
			value = json.RawMessage("null")
		}
		if err := checkAnswer(in, value); err != nil {
			return nil, err
		}
		var compact bytes.Buffer
		if err := json.Compact(&compact, value); err != nil {
			return nil, err
		}
		if q.Value, err = s.StoreValue(r.Context(), compact.Bytes()); err != nil {
			return nil, err
		}
	}
	_, err = s.DecideOnce(w, r, q, &q.RequestID)
	return &struct{}{}, err
}

// CheckAnswer refuses an answer that [RespondInput] would refuse as invalid.
func CheckAnswer(
	s *base.Service,
	_ http.ResponseWriter,
	r *http.Request,
	req *apitype.CheckAnswerRequest,
) (*struct{}, error) {
	in, err := findInput(s, r, req.InputID)
	if err != nil {
		return nil, err
	}
	return &struct{}{}, checkAnswer(in, values.RawJSON(req.Value))
}

// checkAnswer refuses an answer that does not match the input's schema. Package schema fetches
// nothing, and bounds the size of numbers (its arithmetic is exact), the work done by patterns
// (node/internal/regex) and the duration of a check.
func checkAnswer(in *state.Input, value []byte) error {
	if in.Schema == "" {
		return nil
	}
	err := schema.Validate(in.Schema, value)
	if err == nil {
		return nil
	}
	if errors.Is(err, schema.ErrBusy) {
		return bind.BusyError(err)
	}
	refusal := &apitype.Error{Code: apitype.CodeValidationFailed, Message: err.Error(), Details: err.Error(), Hint: "the schema is included in the input's details"}
	var v *schema.Violation
	if errors.As(err, &v) {
		refusal.Details = v.Reason
	}
	return refusal
}

// DismissInput closes an input without an answer.
func DismissInput(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DismissInputRequest) (*struct{}, error) {
	q := &calls.DismissInput{Input: req.InputID, RequestID: req.RequestID}
	if _, err := findInput(s, r, q.Input); err != nil {
		return nil, err
	}
	_, err := s.DecideOnce(w, r, q, &q.RequestID)
	return &struct{}{}, err
}
