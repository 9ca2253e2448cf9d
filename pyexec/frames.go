package pyexec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// message is any line from an executor.
type message struct {
	ID     *int64          `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
}

// splitMessage parses a message as our SDK writes it, {"id":1,"method":"log","params":{...}}, and
// leaves the params to their handler. Parsing the whole line with the json package first would take
// twice as long.
func splitMessage(line []byte) (m message, ok bool) {
	rest := line[min(1, len(line)):]
	if after, hasID := bytes.CutPrefix(rest, []byte(`"id":`)); hasID {
		number, after, _ := bytes.Cut(after, []byte(","))
		id, err := strconv.ParseInt(string(number), 10, 64)
		if err != nil {
			return m, false
		}
		m.ID, rest = &id, after
	}
	rest, ok = bytes.CutPrefix(rest, []byte(`"method":"`))
	method, params, found := bytes.Cut(rest, []byte(`","params":`))
	if !ok || !found || !bytes.HasPrefix(params, []byte("{")) || !bytes.HasSuffix(params, []byte("}}")) {
		return message{}, false
	}
	m.Method, m.Params = string(method), params[:len(params)-1]
	return m, true
}

// messageHandler describes a protocol method. A request gets a reply; code is the error code of its
// refusals.
type messageHandler struct {
	request bool
	code    string
	handle  func(x *execution, id int64, params json.RawMessage) error
}

// handlers lists the messages that an executor may send while it runs a job. A handler's error
// refuses a request; for a notification it is logged.
var handlers = map[string]messageHandler{
	"execution_result": {handle: onResult},
	"continue_as_new":  {handle: onContinue},
	"execution_error":  {handle: onError},
	"end_attempt":      {handle: onEndAttempt},
	"batch_started":    {handle: onBatchStarted},
	"item_timeout":     {handle: onItemTimeout},
	"set_timeout":      {handle: onSetTimeout},
	"log":              {handle: onLog},
	"span_started":     {handle: onSpanStarted},
	"spans_exported":   {handle: onSpansExported},
	"read_time":        {handle: onReadTime},
	"register_group":   {handle: onGroup},
	"submit_execution": {request: true, code: "submit_error", handle: onSubmit},
	"record_inline":    {request: true, code: "submit_error", handle: onRecordInline},
	"select":           {request: true, code: "select_error", handle: onSelect},
	"cancel":           {request: true, code: "cancel_error", handle: onCancel},
	"label":            {request: true, code: "label_error", handle: onLabel},
	"start_run":        {request: true, code: "submit_error", handle: onStartRun},
	"revoke_tasks":     {request: true, code: "cancel_error", handle: onRevokeTasks},
	"inspect_celery":   {request: true, code: "inspect_error", handle: onInspectCelery},
	"purge_queue":      {request: true, code: "cancel_error", handle: onPurgeCeleryQueue},
	"workspace":        {request: true, code: "workspace_error", handle: onWorkspace},
	"reject_cached":    {request: true, code: "cache_error", handle: onRejectCached},
	"keep_limits":      {request: true, code: "keep_limits_error", handle: onKeepLimits},
	"claim_once":       {request: true, code: "once_error", handle: onClaimOnce},
	"may_have_effect":  {handle: onMayHaveEffect},
	"undo_once":        {request: true, code: "once_error", handle: onUndoOnce},
	"state":            {request: true, code: "state_error", handle: onState},
	"submit_input":     {request: true, code: "input_error", handle: onInput},
	"await_event":      {request: true, code: "event_error", handle: onEvent(protocol.Caller.AwaitEvent)},
	"consume_event":    {request: true, code: "event_error", handle: onEvent(protocol.Caller.ConsumeEvent)},
	"send_event":       {request: true, code: "event_error", handle: onEvent(protocol.Caller.SendEvent)},
	"suspend":          {request: true, code: "suspend_error", handle: onSuspend},
	"release_policy":   {request: true, code: "suspend_error", handle: onReleasePolicy},
	"persist_asset":    {request: true, code: "persist_error", handle: onPersistAsset},
	"get_asset":        {request: true, code: "get_asset_error", handle: onGetAsset},
	"upload_blob":      {request: true, code: "upload_error", handle: onUploadBlob},
	"download_blob":    {request: true, code: "download_error", handle: onDownloadBlob},
	"define_metric":    {handle: onDefineMetric},
	"metric":           {handle: onMetric},

	"cleanup":            {request: true, code: "cleanup_error", handle: onCleanup},
	"await_interruption": {request: true, code: "cleanup_error", handle: onAwaitInterruption},

	"check_sigterm":     {request: true, code: "sigterm_error", handle: onCheckSIGTERM},
	"isolation_warning": {handle: onIsolationWarning},
	"slow_import":       {handle: onSlowImport},
	"checkpoint_update": {handle: onCheckpoints},
	"flush":             {request: true, code: "flush_error", handle: onFlush},

	"stream_register":    {request: true, code: "stream_error", handle: onStreamOpen}, // the stream handlers are in streams.go
	"stream_append":      {handle: onStreamItem},
	"stream_close":       {handle: onStreamClose},
	"stream_subscribe":   {handle: onStreamRead},
	"stream_ack":         {handle: onStreamAck},
	"stream_unsubscribe": {handle: onStreamUnsubscribe},
}

// ending has the fields of a final message that become those of the Result.
type ending struct {
	Exited     bool `json:"exited"`
	Terminated bool `json:"terminated"`

	Cache *call.CacheReport `json:"cache"`
}

func onResult(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Result      *protocol.Value `json:"result"`
		Linger      protocol.Millis `json:"linger_ms"` // our extension: how long threads and exit handlers may run
		FailedItems int             `json:"failed_items"`
		ending
		leftovers
		reportedUsage
	}
	if err := protocol.Parse(params, &p); err != nil {
		x.deliverError(fmt.Sprintf("the result could not be read: %v", err))
		return nil
	}
	x.measure(p.usage())
	result := protocol.Result{
		Value:       p.Result,
		FailedItems: p.FailedItems,
		Release:     x.exec.hold(p.Result),
		Exited:      p.Exited,
		Terminated:  p.Terminated,
		Cache:       p.Cache,
	}
	x.deliver(result, p.Linger.Duration(), p.leftovers)
	return nil
}

func onContinue(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Arguments []protocol.Value `json:"arguments"`
		Signature string           `json:"signature"`
		Linger    protocol.Millis  `json:"linger_ms"`
		reportedUsage
	}
	if err := protocol.Parse(params, &p); err != nil {
		x.deliverError(fmt.Sprintf("the arguments of continue_as_new() could not be read: %v", err))
		return nil
	}
	x.measure(p.usage())
	result := protocol.Result{
		NextArguments: append([]protocol.Value{}, p.Arguments...),
		NextSignature: p.Signature,
		Release:       x.exec.hold(nil, p.Arguments...),
	}
	x.deliver(result, p.Linger.Duration(), leftovers{})
	return nil
}

func onError(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Error  protocol.Exception `json:"error"`
		Linger protocol.Millis    `json:"linger_ms"`
		ending
		leftovers
		reportedUsage
	}
	if err := protocol.Parse(params, &p); err != nil {
		x.deliverError(fmt.Sprintf("the error could not be read: %v", err))
		return nil
	}
	failure := p.Error.ToError()
	explainMemoryError(failure, x.limits)
	x.measure(p.usage())
	result := protocol.Result{
		Error:      failure,
		Settled:    x.inGroup && !p.Exited,
		Exited:     p.Exited,
		Terminated: p.Terminated,
		Cache:      p.Cache,
	}
	x.deliver(result, p.Linger.Duration(), p.leftovers)
	return nil
}

func onLog(x *execution, _ int64, params json.RawMessage) error {
	var m logMessage
	if err := protocol.Parse(params, &m); err != nil {
		return err
	}
	x.log(m)
	return nil
}

func onGroup(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		ID   int     `json:"group_id"`
		Name *string `json:"name"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	name := ""
	if p.Name != nil {
		name = *p.Name
	}
	x.call(func(h protocol.Caller) { h.Group(p.ID, name) })
	return nil
}

func onSubmit(x *execution, id int64, params json.RawMessage) error {
	req := protocol.SubmitRequest{Type: "task"}
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	req.Number, req.Options = id, params
	if err := req.FindFields(); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "submit_error")
	h := x.job.History
	mayBeHeld := h != nil && h.Calls > 0 && !x.exec.server.py.thirdParty // until later calls arrive
	if !mayBeHeld && !req.Started {
		slot = x.exec.replies.ordered(id, "submit_error")
	}
	x.call(func(h protocol.Caller) {
		h.Submit(req, func(r protocol.SubmitReply, err error) {
			x.replyToCall(slot, r, err)
			for _, v := range req.Arguments {
				x.exec.removeValueFiles(v)
			}
		})
	})
	return nil
}

// replyToCall sends a SubmitReply, with its values in a form that the process can read.
func (x *execution) replyToCall(s *slot, r protocol.SubmitReply, err error) {
	wire := submitWire{SubmitReply: r}
	if r.Outcome != nil && !x.exec.server.py.thirdParty {
		wire.Outcome = new(wireOutcome(r.Outcome))
	}
	if r.Inline != nil {
		for i := 0; i < len(r.Inline.Arguments) && err == nil; i++ {
			r.Inline.Arguments[i], err = x.exec.deliverValue(r.Inline.Arguments[i])
		}
	}
	s.reply(wire, err)
}

// submitWire is the wire form of a SubmitReply.
type submitWire struct {
	protocol.SubmitReply
	Outcome *outcomeWire `json:"outcome,omitempty"`
}

func onSelect(x *execution, id int64, params json.RawMessage) error {
	var req protocol.SelectRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	if len(req.Handles) == 0 && (req.Timeout == nil || req.Suspend) {
		return errors.New("select requires at least one handle")
	}
	req.Number = id
	slot := x.exec.replies.unordered(id, "select_error")
	x.call(func(h protocol.Caller) {
		h.Select(req, func(o *protocol.Outcome, err error) {
			if errors.Is(err, protocol.ErrSuspended) && x.exec.server.py.thirdParty {
				err = nil // it would raise the error
			}
			if o == nil || err != nil {
				slot.reply(nil, err)
				return
			}
			wire := wireOutcome(o)
			if isSDK := !x.exec.server.py.thirdParty; o.Error != nil && o.Error.Crashed && (isSDK || x.exec.usesNextProtocol()) {
				if wire.Status = protocol.StatusCrashed; !isSDK {
					wire.Error = nil
				}
			}
			if wire.Value != nil {
				*wire.Value, err = x.exec.deliverValue(*wire.Value)
			}
			slot.reply(wire, err)
		})
	})
	return nil
}

func onCancel(x *execution, id int64, params json.RawMessage) error {
	var req protocol.CancelRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	req.Number = id
	slot := x.exec.replies.ordered(id, "cancel_error")
	x.call(func(h protocol.Caller) {
		h.Cancel(req, func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}

func onLabel(x *execution, id int64, params json.RawMessage) error {
	var req struct {
		Labels map[string]string `json:"labels"`
	}
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.ordered(id, "label_error")
	x.call(func(h protocol.Caller) {
		h.Label(req.Labels, func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}

func onRejectCached(x *execution, id int64, params json.RawMessage) error {
	var req protocol.RejectRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cache_error")
	x.call(func(h protocol.Caller) {
		h.RejectCached(req, func(r protocol.RejectReply, err error) { slot.reply(r, err) })
	})
	return nil
}

func onKeepLimits(x *execution, id int64, params json.RawMessage) error {
	var req struct {
		Keep bool `json:"keep"`
	}
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.ordered(id, "keep_limits_error")
	x.call(func(h protocol.Caller) {
		h.KeepLimits(req.Keep, func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}

func onReadTime(x *execution, _ int64, _ json.RawMessage) error {
	x.call(protocol.Caller.ReadTime)
	return nil
}

func onClaimOnce(x *execution, id int64, params json.RawMessage) error {
	var req protocol.OnceRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.ordered(id, "once_error")
	x.call(func(h protocol.Caller) {
		h.ClaimOnce(req, func(r protocol.OnceReply, err error) { slot.reply(r, err) })
	})
	return nil
}

func onMayHaveEffect(x *execution, _ int64, _ json.RawMessage) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.ended {
		x.host.MayHaveEffect()
	}
	return nil
}

func onUndoOnce(x *execution, id int64, params json.RawMessage) error {
	var req protocol.UndoRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.ordered(id, "once_error")
	x.call(func(h protocol.Caller) {
		h.UndoOnce(req, func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}

func onInput(x *execution, id int64, params json.RawMessage) error {
	var req protocol.InputRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	req.Number = id
	slot := x.operationSlot(id, "input_error")
	x.call(func(h protocol.Caller) {
		h.Input(req, func(r protocol.InputReply, err error) {
			slot.reply(r, err)
			for _, v := range req.Placeholders {
				x.exec.removeValueFiles(v)
			}
		})
	})
	return nil
}

func onSuspend(x *execution, id int64, params json.RawMessage) error {
	var req protocol.SuspendRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	x.endLines() // messages sent after the reply are ignored
	slot := x.exec.replies.ordered(id, "suspend_error")
	x.suspension.Store(slot)
	x.call(func(h protocol.Caller) {
		h.Suspend(req, func(err error) {
			if err != nil {
				x.suspension.CompareAndSwap(slot, nil)
			}
			slot.reply(struct{}{}, err)
		})
	})
	return nil
}

func onCheckpoints(x *execution, _ int64, params json.RawMessage) error {
	var update protocol.CheckpointUpdate
	if err := protocol.Parse(params, &update); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) {
		h.SaveCheckpoints(update, func() {
			for _, v := range update.Set {
				x.exec.removeValueFiles(v)
			}
		})
	})
	return nil
}

func onFlush(x *execution, id int64, _ json.RawMessage) error {
	slot := x.exec.replies.unordered(id, "flush_error")
	x.call(func(h protocol.Caller) {
		h.Flush(func(err error) { slot.reply(struct{}{}, err) })
	})
	return nil
}

// outcomeWire is the wire form of an Outcome.
type outcomeWire struct {
	Winner int             `json:"winner"`
	Status string          `json:"status"`
	Value  *protocol.Value `json:"value,omitempty"`
	Error  *errorWire      `json:"error,omitempty"`
	At     int64           `json:"at,omitempty"`
}

type errorWire struct {
	Type      string `json:"type"`
	Message   string `json:"message"`
	Traceback string `json:"traceback,omitempty"`
	Pickled   string `json:"exact,omitempty"` // the pickled exception data; this and the next fields are our extensions
	Location  string `json:"where,omitempty"`
	Retryable *bool  `json:"retryable,omitempty"`
}

func wireOutcome(o *protocol.Outcome) outcomeWire {
	w := outcomeWire{Winner: o.Winner, Status: o.Status, Value: o.Value, At: o.At}
	if o.Status == protocol.StatusOK && w.Value == nil {
		v := protocol.Inline(nil)
		w.Value = &v
	}
	if o.Error != nil {
		e := o.Error
		w.Error = &errorWire{Type: e.Type, Message: e.Message, Traceback: protocol.FormatTraceback(e.Frames), Pickled: e.Pickled, Location: e.Location, Retryable: e.Retryable}
	}
	return w
}

// explainMemoryError adds the memory limit to the message of a MemoryError, including NumPy's.
// Python's built-in MemoryError has no message at all.
func explainMemoryError(e *protocol.Error, l confine.Limits) {
	if strings.HasSuffix(e.Type, "MemoryError") && l.Memory > 0 {
		e.Message = fmt.Sprintf("%s: the limit is %d MiB", cmp.Or(e.Message, "out of memory"), l.Memory>>20)
	}
}
