package agent

import (
	"cmp"
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// processOptions is state.Declaration.Process. Its JSON is stored.
type processOptions struct {
	Limits *confine.Limits `json:"limits,omitempty"`
	Reuse  int             `json:"reuse,omitempty"`
}

// withTarget returns a copy of code for a call of one of its targets.
func withTarget(code state.SentCode, runtime state.Runtime, t protocol.Target) *state.SentCode {
	declared := Declaration(t)
	if process := (processOptions{t.Limits, t.Reuse}); process != (processOptions{}) {
		declared.Process, _ = json.Marshal(process) // never fails
	}
	code.ID = state.SentCodeID(runtime, declared)
	return &code
}

// ClientCall converts a call from a client, whose options are in the form in which an execution
// sends them. If code is not nil, the call runs it, and its ID need only specify the runtime.
func ClientCall(options json.RawMessage, code *state.SentCode) (*calls.SubmitStep, error) {
	var req protocol.SubmitRequest
	if err := json.Unmarshal(options, &req); err != nil {
		return nil, err
	}
	req.Options = options
	if err := req.FindFields(); err != nil {
		return nil, err
	}
	r := newSubmitStep(req)
	r.Item = newItemCall(req.Item, nil)
	if _, err := readOptions(r, options); err != nil {
		return nil, err
	}
	return r, setSentCode(r, req, code)
}

// setSentCode makes r run the caller's sent code if the request marks its target as part of that
// code.
func setSentCode(r *calls.SubmitStep, req protocol.SubmitRequest, code *state.SentCode) error {
	switch {
	case req.Sent == nil:
		return nil
	case code == nil:
		return errors.New("only sent code can call sent code")
	}
	r.Sent = withTarget(*code, state.SentRuntime(code.ID), *req.Sent)
	r.Sent.CacheDigest = cmp.Or(req.CacheDigest, code.CacheDigest)
	if req.ProgramHeader != nil {
		inherited := code.Program
		r.Sent.Program = state.Value{Data: req.ProgramHeader, References: inherited.References, Holds: inherited.Holds}
	}
	return nil
}
