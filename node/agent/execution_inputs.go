package agent

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Input prompts a user for input. The schema is validated once, here, because it never changes.
func (op *operations) Input(req protocol.InputRequest, reply func(protocol.InputReply, error)) {
	op.effects.do(func() {
		fail := func(err error) { reply(protocol.InputReply{}, err) }
		if err := op.cfg.Values.RedactPrompt(op.values.scope.Mask(), &req); err != nil {
			fail(inputError(err.Error()))
			return
		}
		err := checkInput(&req)
		for errors.Is(err, schema.ErrBusy) && op.ctx.Err() == nil {
			err = checkInput(&req) // blocks until the validator is free
		}
		if err != nil {
			fail(inputError(err.Error()))
			return
		}
		r := &calls.SubmitInput{Execution: op.id, Number: req.Number, Key: req.Key, FormerKey: req.LegacyKey, Template: req.Template, Schema: req.Schema,
			Initial: req.Initial, Title: req.Title, Actions: req.Actions, Requires: req.Requires, Alias: req.Alias}
		if req.Unshared {
			r.Ordinal = op.numbers.countPrompt(&req)
		}
		for _, name := range slices.Sorted(maps.Keys(req.Placeholders)) {
			v := req.Placeholders[name]
			value, err := op.cfg.Values.ToState(op.ctx, &v)
			if err != nil {
				fail(&protocol.RequestError{Code: "input_error", Message: fmt.Sprintf("placeholder %s: %v", name, err)})
				return
			}
			r.Placeholders = append(r.Placeholders, state.Placeholder{Name: name, Value: value})
		}
		op.replay.sendOperation(r, req.OperationHints, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				fail(inputError(p.Err.Error()))
				return
			}
			reply(protocol.InputReply{InputID: p.Response.InputID}, nil)
		})
	})
}

// inputError returns the error for a refused prompt, worded as in Coflux 0.11.
func inputError(msg string) error {
	return &protocol.RequestError{Code: "input_error", Message: "server error: " + msg}
}

// checkInput returns an error if the schema or the initial value is invalid.
func checkInput(req *protocol.InputRequest) error {
	if len(req.Initial) == 0 || string(req.Initial) == "null" {
		req.Initial = nil
	}
	switch {
	case req.Schema == "" && req.Initial == nil:
		return nil
	case req.Schema == "":
		return fmt.Errorf("invalid_initial: initial value requires a schema")
	}
	if err := schema.Check(req.Schema); err != nil {
		return fmt.Errorf("invalid_schema: %w", err)
	}
	if req.Initial != nil {
		if err := schema.CheckInitial(req.Schema, req.Initial); err != nil {
			return fmt.Errorf("invalid_initial: %w", err)
		}
	}
	return nil
}

// selectHandles returns the IDs to wait for. Input IDs are distinguished by containing a slash.
func selectHandles(handles []protocol.Handle) (ids []string, err error) {
	for _, h := range handles {
		if !validHandle(h) {
			return nil, unknownHandle(h.ID, h.Type == "input")
		}
		ids = append(ids, h.ID)
	}
	return ids, nil
}

// cancelHandles returns the IDs to cancel, omitting invalid handles.
func cancelHandles(handles []protocol.Handle) (ids []string) {
	for _, h := range handles {
		if validHandle(h) {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// validHandle reports whether a handle's ID matches its type.
func validHandle(h protocol.Handle) bool {
	_, isInput := state.ParseInputID(h.ID)
	_, isExecution := state.ParseExecutionID(h.ID)
	if h.Type == state.KindRun {
		return state.IsRunHandle(h.ID)
	}
	return h.Type == "input" && isInput || h.Type == "execution" && isExecution || h.Type == state.KindLock && state.IsLockHandle(h.ID)
}

// unknownHandle returns the error for a wait on an execution or input that does not exist.
func unknownHandle(id string, isInput bool) error {
	message := fmt.Sprintf("not_found: execution %s does not exist", id)
	if isInput {
		message = fmt.Sprintf("input_not_found: input %s does not exist", id)
	}
	return &protocol.RequestError{Code: "select_error", Message: message}
}
