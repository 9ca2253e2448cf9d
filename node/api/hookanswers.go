package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/brief"
	"github.com/coflux-mesh/coflux/node/render"
	"github.com/coflux-mesh/coflux/scheduler"
)

// calledDoc is the answer of a webhook.
type calledDoc struct {
	RunID    *string `json:"runId"`    // null for a ping
	Repeated bool    `json:"repeated"` // an earlier request with the same id has started the run
	// Result is there if the webhook waits, and the run was completed in time. It is plain JSON, as 'coflux runs result' prints it.
	Result json.RawMessage `json:"result,omitempty"`
	// Warning says why the result of a completed run is missing.
	Warning string `json:"warning,omitempty"`
}

// answerCall answers a request that was accepted. The run exists, so only its own failure is an error: after any other, the sender might start a second one.
func (s *Server) answerCall(w http.ResponseWriter, r *http.Request, h *state.Webhook, answer scheduler.Answer) error {
	doc, status := calledDoc{RunID: client.OrNil(answer.RunID), Repeated: answer.Repeated}, http.StatusAccepted
	var v *state.View
	var result *state.Result
	if answer.RunID == "" {
		status = http.StatusOK
	} else if h.Terms.Wait > 0 {
		v, result = s.awaitCall(r, h, answer.RunID)
	}
	if result != nil && result.Type == state.ResultValue {
		var err error
		if doc.Result, err = s.plainJSON(r.Context(), v, result.Value); err != nil {
			doc.Warning = "the run is completed, but its result cannot be sent: " + err.Error()
		}
		status = http.StatusOK
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTime))
	if result != nil && result.Type != state.ResultValue {
		why := cmp.Or(result.Reason, result.Type.String())
		if result.Error != nil {
			why = strings.TrimPrefix(result.Error.Type, "builtins.") + ": " + brief.FirstLine(result.Error.Message)
		}
		return &Error{Code: CodeRunFailed, Message: "the run ended without a result: " + why, Details: map[string]string{"runId": answer.RunID, "status": statusOf(result.Type.String())}}
	}
	writeJSON(w, status, doc)
	return nil
}

// awaitCall gives the outcome of a run, nil if it has none in time.
func (s *Server) awaitCall(r *http.Request, h *state.Webhook, run string) (beside *state.View, result *state.Result) {
	ctx, done, err := s.lasting(r)
	if err != nil {
		return nil, nil
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(h.Terms.Wait)*time.Millisecond)
	defer cancel()
	reading, err := s.State.Read(ctx, false) // which has the run
	if err != nil {
		return nil, nil
	}
	_, _, _ = s.until(ctx, reading.View, func(v *state.View) (found bool, err error) {
		beside, result, err = s.outcome(ctx, v, h.Workspace, run)
		return result != nil, err
	})
	return beside, result
}

// plainJSON writes a value for programs that know nothing of Coflux.
func (s *Server) plainJSON(ctx context.Context, v *state.View, value *state.Value) (json.RawMessage, error) {
	if value == nil {
		return json.RawMessage("null"), nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	left := int64(mostHookSize)
	load := func(key string) ([]byte, error) {
		content, size, err := s.Blobs.Open(ctx, key)
		if err != nil {
			return nil, err
		}
		defer content.Close()
		if left -= size; left < 0 {
			return nil, fmt.Errorf("it has more than %d MiB", mostHookSize>>20)
		}
		return io.ReadAll(content)
	}
	var shown client.Value // as clients read it
	text, err := encodeJSON(newValueDoc(v, value))
	if err == nil {
		err = json.Unmarshal(text, &shown)
	}
	if err == nil && value.BlobKey != "" {
		shown.Data, err = load(value.BlobKey)
	}
	if err != nil {
		return nil, err
	}
	plain, err := (&render.Renderer{References: shown.References, Load: load}).Render(shown.Data)
	if err != nil {
		return nil, err
	}
	return json.RawMessage(plain), nil
}
