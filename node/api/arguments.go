package api

import (
	"context"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// bindSubmission returns the validated arguments in the order of the workflow's parameters. The
// local replica may have an old definition, so it rereads with a quorum before it refuses.
func (s *Server) bindSubmission(ctx context.Context, sub *submission) ([]bind.Argument, error) {
	for _, stale := range []bool{!sub.reloaded, false} {
		snap, err := s.readState(ctx, stale)
		if err != nil {
			return nil, err
		}
		parameters, registered := definition.Parameters(snap.View, sub.Workspace, sub.Module, sub.Target)
		if !registered && sub.named == nil {
			return sub.positional, nil // the scheduler decides whether the run may start
		}
		if !registered && !stale {
			return nil, s.workflowNotFound(snap.View, sub.Workspace, sub.Module, sub.Target)
		}
		if registered {
			sub.Signature = signatureOf(parameters)
		}
		if sub.applyLimits {
			bind.ApplyLimits(parameters)
		}
		for i, p := range parameters {
			parameters[i].Optional = p.Optional || sub.omitsDefaults && p.Default != nil
		}
		positional, named := sub.positional, sub.named
		if sub.givenFor != "" {
			positional, named = bind.ByName(sub.givenFor, sub.Signature, positional)
		}
		bound, err := bind.Arguments(sub.Target, parameters, positional, named)
		if registered && err == nil || !stale {
			sub.renameWarning = describeRename(sub)
			return bound, err
		}
	}
	return nil, nil
}

// describeRename returns a warning if an argument of a submission goes to a parameter of another name, or "".
func describeRename(sub *submission) string {
	if sub.givenFor == "" || sub.givenFor == sub.Signature || sub.givenFor.IsStub() {
		return ""
	}
	return core.DescribeRename(sub.Target, make([]state.Value, len(sub.positional)), sub.givenFor, sub.Signature)
}

// signatureOf returns the signature of a workflow with the given parameters.
func signatureOf(parameters []apitype.Parameter) state.Signature {
	converted := make([]state.Parameter, len(parameters))
	for i, p := range parameters {
		converted[i] = state.Parameter{Name: p.Name, Stars: p.Variadic, HasDefault: p.Default != nil || p.Optional}
	}
	return state.NewSignature(converted)
}

// storeArgument converts an argument to a stored value. Its blobs must exist, and are protected
// from garbage collection until the run refers to them.
func (s *Server) storeArgument(ctx context.Context, a bind.Argument) (state.Value, error) {
	if blobs := slices.Collect(state.BlobKeys(a.Extra)); len(blobs) > 0 {
		if err := s.Blobs.Hold(ctx, blobs); err != nil {
			return state.Value{}, err
		}
	}
	return s.storeArgumentUnchecked(ctx, a)
}

// storeArgumentUnchecked converts an argument to a stored value, without checking its blobs.
func (s *Server) storeArgumentUnchecked(ctx context.Context, a bind.Argument) (state.Value, error) {
	v := a.Extra
	if a.Text != nil {
		stored, err := s.StoreValue(ctx, a.Text)
		if err != nil {
			return v, err
		}
		v.Data, v.BlobKey, v.Size = stored.Data, stored.BlobKey, stored.Size
	}
	v.Key = a.Key
	return v, nil
}
