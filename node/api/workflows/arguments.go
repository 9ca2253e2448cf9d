package workflows

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
)

// BindSubmission returns the validated arguments in the order of the workflow's parameters. The
// local replica may have an old definition, so it rereads with a quorum before it refuses.
func BindSubmission(ctx context.Context, s *base.Service, sub *Submission) ([]bind.Argument, error) {
	for _, stale := range []bool{!sub.reloaded, false} {
		snap, err := s.ReadState(ctx, stale)
		if err != nil {
			return nil, err
		}
		parameters, registered := definition.Parameters(snap.View, sub.Workspace, sub.Module, sub.Target)
		if !registered && sub.Named == nil {
			return sub.Positional, nil // the scheduler decides whether the run may start
		}
		if !registered && !stale {
			return nil, WorkflowNotFound(s, snap.View, sub.Workspace, sub.Module, sub.Target)
		}
		if registered {
			sub.Signature = signatureOf(parameters)
		}
		if sub.ApplyLimits {
			bind.ApplyLimits(parameters)
		}
		for i, p := range parameters {
			parameters[i].Optional = p.Optional || sub.OmitsDefaults && p.Default != nil
		}
		positional, named := sub.Positional, sub.Named
		if sub.givenFor != "" {
			positional, named = bind.ByName(sub.givenFor, sub.Signature, positional)
		}
		bound, err := bind.Arguments(sub.Target, parameters, positional, named)
		if registered && err == nil || !stale {
			return bound, err
		}
	}
	return nil, nil
}

// signatureOf returns the signature of a workflow with the given parameters.
func signatureOf(parameters []apitype.Parameter) state.Signature {
	converted := make([]state.Parameter, len(parameters))
	for i, p := range parameters {
		converted[i] = state.Parameter{Name: p.Name, Stars: p.Variadic, HasDefault: p.Default != nil || p.Optional}
	}
	return state.NewSignature(converted)
}
