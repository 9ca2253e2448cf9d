package automation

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
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/value/render"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// acceptedCall is the leader's decision on a webhook request, along with the request's challenge.
type acceptedCall struct {
	triggers.DeliveryResponse
	// event is set instead if the webhook sends events.
	event     calls.SendResponse
	challenge string
}

// respondToCall responds to an accepted webhook request. The run already exists, so only the run's
// own failure is reported as an error: after any other error, the sender might start a second run.
func respondToCall(s *base.Service, w http.ResponseWriter, r *http.Request, h *state.Webhook, call acceptedCall) error {
	if call.event.Event != 0 {
		respondToEvent(w, r, h, call.event)
		return nil
	}
	doc, status := apitype.WebhookResponse{RunID: apitype.OrNil(call.RunID), Repeated: call.Repeated, Challenge: call.challenge}, http.StatusAccepted
	var v *state.View
	var result *state.Result
	if call.RunID == "" {
		status = http.StatusOK
	} else if h.Terms.Wait > 0 {
		v, result = awaitCall(s, r, h, call.RunID)
	}
	if result != nil && result.Type == state.ResultValue {
		var err error
		if doc.Result, err = plainJSON(r.Context(), s, v, result.Value); err != nil {
			doc.Warning = "the run completed, but its result cannot be sent: " + err.Error()
		}
		status = http.StatusOK
	}
	if call.Repeated {
		describeRedelivery(r.Context(), s, h, &doc)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	if result != nil && result.Type != state.ResultValue {
		reason := cmp.Or(result.Reason, result.Type.String())
		if result.Error != nil {
			reason = strings.TrimPrefix(result.Error.Type, "builtins.") + ": " + preview.FirstLine(result.Error.Message)
		}
		return &apitype.Error{Code: apitype.CodeRunFailed, Message: "the run ended without a result: " + reason, Hint: doc.Warning,
			Details: map[string]string{"runId": call.RunID, "status": runs.OutcomeStatus(result.Type.String())}}
	}
	switch sender := webhookSender(h.Terms); {
	case sender.ShowsResponse(r.Header):
		WriteMessage(w, doc.Result)
	case sender.RequiresStatusOK():
		base.WriteJSON(w, http.StatusOK, doc)
	default:
		base.WriteJSON(w, status, doc)
	}
	return nil
}

// WriteMessage responds with a run's result as a Slack message. Without a result, the response is
// empty, which Slack takes as a silent acknowledgment.
func WriteMessage(w http.ResponseWriter, result json.RawMessage) {
	switch {
	case len(result) == 0 || string(result) == "null":
		w.WriteHeader(http.StatusOK)
	case result[0] == '{':
		base.WriteJSON(w, http.StatusOK, result)
	default:
		text := string(result)
		_ = json.Unmarshal(result, &text) // anything but a string is shown as JSON
		base.WriteJSON(w, http.StatusOK, map[string]string{"text": text})
	}
}

// describeRedelivery reports in the response to a redelivery whether the first run failed. The HTTP
// status remains a success, because after an error the sender would retry and eventually disable
// the webhook.
func describeRedelivery(ctx context.Context, s *base.Service, h *state.Webhook, doc *apitype.WebhookResponse) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return
	}
	status := deliveryStatus(ctx, s, snap.View, h, *doc.RunID)
	if outcome := failureDescriptions[status]; outcome != "" {
		doc.Status = status
		doc.Warning = fmt.Sprintf("the run of the first delivery %s, and a redelivery does not start another: use 'coflux runs rerun %s' to rerun it", outcome, *doc.RunID)
	}
}

var failureDescriptions = map[string]string{runs.StatusFailed: "failed", runs.StatusAbandoned: "was abandoned because its node failed", runs.StatusCancelled: "was cancelled"}

// statusTimeout is the timeout for reading the status of a run for a redelivery. Slack waits only
// three seconds.
const statusTimeout = 2 * time.Second

// deliveryStatus returns the status of a webhook's run, which may be archived, or "" if it is
// unknown.
func deliveryStatus(ctx context.Context, s *base.Service, v *state.View, h *state.Webhook, id string) string {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	v, err := s.Archive.WithRelated(ctx, v, id)
	if err != nil {
		return ""
	}
	run, ok := runs.FindVisibleRun(v, h.Workspace, id)
	if !ok {
		return ""
	}
	return runs.RunStatus(run.Latest(v, 1))
}

// awaitCall waits for the outcome of a run. It returns nil if the run does not finish in time.
func awaitCall(s *base.Service, r *http.Request, h *state.Webhook, run string) (runView *state.View, result *state.Result) {
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, nil
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(h.Terms.Wait)*time.Millisecond)
	defer cancel()
	snap, err := s.State.Read(ctx, false) // includes the run
	if err != nil {
		return nil, nil
	}
	_, _, _ = runs.WaitUntil(ctx, s, snap.View, func(v *state.View) (found bool, err error) {
		runView, result, err = runs.Outcome(ctx, s, v, h.Workspace, run)
		return result != nil, err
	})
	return runView, result
}

// plainJSON encodes a value as plain JSON for clients that do not support Coflux's value encoding.
func plainJSON(ctx context.Context, s *base.Service, v *state.View, value *state.Value) (json.RawMessage, error) {
	if value == nil {
		return json.RawMessage("null"), nil
	}
	ctx, cancel := context.WithTimeout(ctx, base.ReplyTimeout)
	defer cancel()
	remaining := int64(base.MaxWebhookBody)
	load := func(key string) ([]byte, error) {
		content, size, err := s.Blobs.Open(ctx, key)
		if err != nil {
			return nil, err
		}
		defer content.Close()
		if remaining -= size; remaining < 0 {
			return nil, fmt.Errorf("it is larger than %d MiB", base.MaxWebhookBody>>20)
		}
		return io.ReadAll(content)
	}
	return renderJSON(v, value, load)
}

// renderJSON is like plainJSON, with a function that reads blobs.
func renderJSON(v *state.View, value *state.Value, load func(key string) ([]byte, error)) (json.RawMessage, error) {
	var clientValue apitype.Value // as clients read it
	encoded, err := base.EncodeJSON(values.NewValueDoc(v, value))
	if err == nil {
		err = json.Unmarshal(encoded, &clientValue)
	}
	if err == nil && value.BlobKey != "" {
		clientValue.Data, err = load(value.BlobKey)
	}
	if err != nil {
		return nil, err
	}
	plain, err := (&render.Renderer{References: clientValue.References, Load: load}).Render(clientValue.Data)
	if err != nil {
		return nil, err
	}
	return json.RawMessage(plain), nil
}
