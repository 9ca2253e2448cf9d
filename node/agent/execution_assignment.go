package agent

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// assignment identifies an execution, and has what all its parts need. It does not change once the
// execution has been accepted.
type assignment struct {
	id         string
	run        string
	assign     *wire.Assign  // what to run
	acceptedAt time.Duration // when the agent received it, by Clock

	ctx      context.Context // cancelled when the process exits or the agent stops
	agentCtx context.Context // cancelled when the agent stops
	cfg      *Config
	mu       *sync.Mutex // Agent.mu, which a method named ...Locked needs
}

// isFromWorkspace reports whether the workspace has supplied a variable or secret, instead of the node.
func (as *assignment) isFromWorkspace(name string) bool {
	if _, ok := as.assign.Env[name]; ok {
		return true
	}
	return slices.ContainsFunc(as.assign.Secrets, func(s wire.Secret) bool { return s.Name == name && s.Missing == "" })
}

func (as *assignment) timeoutReason() string {
	return query.TimeoutReason(as.assign.Target, as.assign.TimeoutMS)
}

// stepName returns the ID of a step of the execution's run.
func (as *assignment) stepName(number int) string {
	return state.StepID{Run: as.run, Number: number}.String()
}

// timeout returns the time limit of this attempt, or 0 if it has none.
func (as *assignment) timeout() time.Duration {
	return wire.Millis(cmp.Or(as.assign.TimeoutLeftMS, as.assign.TimeoutMS))
}

// sentCode returns the code that the execution's calls may inherit, or nil if its code was not sent.
func (as *assignment) sentCode() *state.SentCode {
	if as.assign.Sent == nil {
		return nil
	}
	code := *as.assign.Sent
	code.ID = as.assign.Code // a rerun may have newer packages than its step
	return &code
}

// status says how far an execution has got. It is the state through which its parts stop each
// other, so each field names the one that sets it. Agent.mu guards it.
type status struct {
	suspending           bool // suspender, offerGate: a suspension has been requested
	migrating            bool // Agent: a suspension has been requested because the node is stopping
	timedOut             bool // waits: the function is unwinding after a timeout
	returnedAfterSIGTERM bool // sigtermWatch: the function has returned after the job's SIGTERM
	reported             bool // reporter: a result was submitted to the leader
	committed            bool // execution: the leader has committed that result
	ended                bool // execution: the process has exited
	aborted              bool // Agent: the leader needs no result
	sessionLost          bool // Agent: the session is lost
}
