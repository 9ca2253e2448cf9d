package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/diff"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// readTimeout is how long the leader may take to describe a recorded call.
const readTimeout = 10 * time.Second

// readCalls fetches a recorded call from the leader. It returns nil if there is no response. A step
// without a run belongs to the execution's own.
func (x *explainer) readCalls(step state.StepID) *calls.Calls {
	response := make(chan *calls.Calls, 1)
	r := &calls.ReadCalls{Execution: x.id, Run: step.Run, Step: step.Number}
	x.outbox.sendRequest(r, func(p core.Reply) { response <- p.To(r).Response.Calls })
	select {
	case found := <-response:
		return found
	case <-time.After(readTimeout):
	case <-x.ctx.Done():
	}
	return nil
}

// readEarlier fetches the earlier call of a conflict. It returns only the target if there is no
// response.
func (x *explainer) readEarlier(c *replay.Conflict) *calls.Calls {
	step, target := state.StepID{Number: c.Earlier.Step}, c.Earlier.Target
	if id, ok := state.ParseStepID(c.Step); ok {
		step, target = id, c.Call.Target
	}
	return cmp.Or(x.readCalls(step), &calls.Calls{Recorded: calls.Call{Target: target}})
}

func callOf(r *calls.SubmitStep) calls.Call {
	return calls.Call{Module: r.Module, Target: r.Target, Arguments: r.Arguments}
}

// compareCalls returns lines that show two calls, and the first argument in which they differ.
func (x *explainer) compareCalls(recorded, actual calls.Call) string {
	msg := fmt.Sprintf("  before: %s\n  now:    %s\n", preview.Call(recorded.Target, recorded.Arguments), preview.Call(actual.Target, actual.Arguments))
	if recorded.Target != actual.Target {
		return msg
	}
	if recorded.Module != "" && recorded.Module != actual.Module {
		msg += fmt.Sprintf("It was in module %s, and is now in %s.\n", recorded.Module, actual.Module)
	}
	for i := range min(len(recorded.Arguments), len(actual.Arguments)) {
		if argumentKey(recorded.Arguments[i]) != argumentKey(actual.Arguments[i]) {
			return msg + fmt.Sprintf("Argument %d differs%s.\n", i+1, x.describeDifference(recorded.Arguments[i], actual.Arguments[i]))
		}
	}
	if before, now := len(recorded.Arguments), len(actual.Arguments); before != now && recorded.Module != "" {
		msg += fmt.Sprintf("The number of arguments was %d, and is now %d.\n", before, now)
	} else if recorded.Module == actual.Module {
		msg += "The arguments are equal, but the call has moved, or its memo option or the number of equal calls differs.\n"
	}
	return msg
}

// describeDifference continues the sentence "Argument 1 differs".
func (x *explainer) describeDifference(recorded, actual state.Value) (text string) {
	ctx, cancel := context.WithTimeout(x.agentCtx, readTimeout) // a check reports after the execution has ended
	defer cancel()
	fields := diff.Fields(recorded, actual, func(key string) (string, error) { return x.cfg.Values.Blobs.Path(ctx, key) })
	before, now := preview.Difference(recorded, actual)
	if len(fields) > 0 && fields[0].Before != fields[0].Now {
		before, now = fields[0].Before, fields[0].Now
	} else if len(fields) > 0 && fields[0].Path != "" {
		before = now
	}
	var paths []string
	for _, f := range fields {
		if f.Path != "" && !slices.Contains(paths, f.Path) {
			paths = append(paths, f.Path)
		}
	}
	if len(fields) > 0 && fields[0].Path != "" {
		text, paths = " at "+paths[0], paths[1:]
	}
	if before != now {
		text += fmt.Sprintf(": it was %s, and is now %s", before, now)
	}
	text = cmp.Or(text, " in content that cannot be shown here")
	if len(paths) > 0 {
		text += ". Other differences include " + strings.Join(paths, ", ")
	}
	return x.values.scope.Mask().Text(text)
}
