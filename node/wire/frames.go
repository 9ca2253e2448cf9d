// Package wire defines the frames that agents and the leader exchange, and the connections that
// carry them.
package wire

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Frame is one message between an agent and the leader. Exactly one field is set. This struct lists
// all messages. The wire names must never change.
type Frame struct {
	// Agent to leader.
	Hello       *Hello       `codec:"h,omitempty"`  // first on every connection
	Request     *Request     `codec:"q,omitempty"`  // a request for the scheduler
	Select      *Select      `codec:"s,omitempty"`  // an execution waits, or polls
	Unblock     *Unblock     `codec:"u,omitempty"`  // the execution has stopped waiting
	Terminated  *Terminated  `codec:"t,omitempty"`  // processes have exited
	Renew       *Renew       `codec:"rn,omitempty"` // renews the lease, once a second
	PollResult  *PollResult  `codec:"ld,omitempty"` // response to Poll
	ProbeResult *ProbeResult `codec:"pd,omitempty"` // response to Probe
	// StreamDemand is sent by the readers' agents, and the leader forwards it to the writer's
	// agent.
	StreamDemand *StreamDemand `codec:"sw,omitempty"`
	// ReadStream is handled by the node to which a worker is attached, and never reaches the
	// leader.
	ReadStream *ReadStream `codec:"rs,omitempty"`
	// Check is sent in both directions.
	Check *Check `codec:"ck,omitempty"`
	// Pong is the response to Ping.
	Pong bool `codec:"po,omitempty"`
	// Leader to agent.
	Welcome    *Welcome    `codec:"w,omitempty"`  // response to Hello
	Assign     *Assign     `codec:"a,omitempty"`  // run an execution
	Abort      *Abort      `codec:"b,omitempty"`  // kill an execution
	Interrupt  *Interrupt  `codec:"ir,omitempty"` // a workflow has to clean up
	Response   *Response   `codec:"n,omitempty"`  // response to Request
	Outcome    *Outcome    `codec:"o,omitempty"`  // the final result of an execution, or the response to an input
	SelectDone *SelectDone `codec:"z,omitempty"`  // response to a polling Select
	Renewed    *Renew      `codec:"rd,omitempty"` // response to Renew
	Fenced     *Fenced     `codec:"f,omitempty"`  // the session is lost
	Refused    *Refused    `codec:"x,omitempty"`  // response to Hello: the session cannot be admitted now
	Poll       *Poll       `codec:"lk,omitempty"` // poll a trigger; only for agents that declare support for it
	Probe      *Probe      `codec:"pb,omitempty"` // list the first files of a trigger; same restriction as Poll
	// Ping asks the agent to respond at once.
	Ping bool `codec:"pi,omitempty"`
	// ValuesKeys carries new keys, in the format of Welcome.ValuesKeys.
	ValuesKeys []byte `codec:"vk,omitempty"`
	// StreamPart is the response to ReadStream.
	StreamPart *StreamPart `codec:"sp,omitempty"`
}

// Hello is the first frame of a connection: it describes the agent, and reports all the work that
// it holds (node/RULES.md 2 and 3).
type Hello struct {
	Open sessions.OpenSession `codec:"o"`
	// Principal is the principal that runs the worker, or nil for a node's agent.
	Principal *core.Principal `codec:"p,omitempty"`
	// Fresh indicates that the session has never received a Welcome, so the leader may create it. A
	// session that is unknown to the leader and is not fresh is fenced.
	Fresh bool `codec:"f"`
	// Held lists the executions that the agent has accepted and whose result is not known to be
	// committed.
	Held []string `codec:"h,omitempty"`
	// Ended lists the executions in Held whose process has exited.
	Ended []string `codec:"e,omitempty"`
	// Demand maps each stream to the next item requested by the agent's slowest reader.
	Demand map[string]int64 `codec:"w,omitempty"`
	// UnderPressure is as in Renew.
	UnderPressure bool `codec:"u,omitempty"`
	// AnswersPings is always true. A leader of version 0.7.0 sends no ping without it.
	AnswersPings bool `codec:"ap,omitempty"`
}

// Request carries a request for the scheduler. ID increases within the session.
type Request struct {
	ID   uint64 `codec:"i"`
	Body []byte `codec:"b"`
}

// Response is the reply to a Request.
type Response struct {
	ID    uint64     `codec:"i"`
	Reply core.Reply `codec:"r"`
}

// Select reports that an execution is waiting for the first of Handles, which are executions or
// inputs, to become final.
type Select struct {
	Execution string   `codec:"e"`
	Number    int64    `codec:"n"`
	Handles   []string `codec:"h"`
	// Poll makes the Select non-blocking: the leader sends the outcomes that are final, in the
	// order of the handles, always followed by SelectDone.
	Poll bool `codec:"p,omitempty"`
	// Stream is the stream that an execution without handles waits for, or "" if it has returned
	// and waits for its readers.
	Stream string `codec:"s,omitempty"`
	// Endless reports that only an outcome lets the function continue.
	Endless bool `codec:"l,omitempty"`
}

// Unblock cancels an execution's wait.
type Unblock struct {
	Execution string `codec:"e"`
	Number    int64  `codec:"n"`
}

// StreamDemand reports the next item requested by a stream's slowest reader, or -1 for none.
type StreamDemand struct {
	Stream string `codec:"s"`
	Item   int64  `codec:"i"`
	// Query asks the leader for the current value of Item, on behalf of the writer.
	Query bool `codec:"t,omitempty"`
	// NoReaders notifies a writer that is waiting for readers that there will be none.
	NoReaders bool `codec:"o,omitempty"`
}

// Terminated reports that the processes of executions have exited, along with their whole process
// groups.
type Terminated struct {
	Executions []string `codec:"e"`
	// Saturated is a hint that the agent's machine has no CPU time to spare.
	Saturated bool `codec:"s,omitempty"`
}

// Renew requests a lease renewal.
type Renew struct {
	Seq uint64 `codec:"s"`
	// SoleVoter indicates, in a response, that the agent's node is the only voter. No other node
	// can abandon its executions, so its leases do not expire.
	SoleVoter bool `codec:"f,omitempty"`
	// Memory replaces the agent's previous report on this connection. It is nil if nothing has
	// changed.
	Memory *MemoryReport `codec:"m,omitempty"`
	// UnderPressure asks for no further work.
	UnderPressure bool `codec:"p,omitempty"`
	// Worker is for the node to which a worker is attached, and never reaches the leader.
	Worker *WorkerReport `codec:"w,omitempty"`
}

// MemoryReport holds the measured memory of an agent's executions, except for those that have not
// been sampled yet.
type MemoryReport struct {
	Executions map[string]query.MemoryUsage `codec:"e"`
}

// Welcome is the response to Hello. It also counts as the response to a lease renewal.
type Welcome struct {
	Term      uint64 `codec:"t"`
	Workspace string `codec:"w"`
	// LeaseMS is how long the leader waits for the executions of an unresponsive session, unless
	// they have a longer lease.
	LeaseMS int64 `codec:"l"`
	// ValuesKeys holds 32-byte keys for values that contain a secret. The first key encrypts, and
	// any of them decrypts.
	ValuesKeys []byte `codec:"k,omitempty"`
	// HashSeed is the PYTHONHASHSEED of the mesh.
	HashSeed uint32 `codec:"hs,omitempty"`
}

// Assign assigns an execution to the agent.
type Assign struct {
	Execution string `codec:"e"`
	Workspace string `codec:"w"`
	call.Details
	// SafeDefaults reports that the run has the mark of that name.
	SafeDefaults bool `codec:"sd,omitempty"`
	// HadEdition reports that a run without that mark began in a project with the setting edition, which
	// may have been removed since.
	HadEdition bool `codec:"he,omitempty"`
	// SharedCalls is the size of the shared process that the execution is counted in, or 0 if it must
	// have its own.
	SharedCalls int `codec:"sp,omitempty"`
	// Code is the deployed or sent code that contains the module, or "" for the node's own modules.
	Code string `codec:"co,omitempty"`
	// FilesDiffer indicates that the run started with a version of the module's files that differs
	// from the node's.
	FilesDiffer bool          `codec:"of,omitempty"`
	Module      string        `codec:"m"`
	Target      string        `codec:"t"`
	Arguments   []state.Value `codec:"a,omitempty"`
	TimeoutMS   int64         `codec:"o,omitempty"`
	Root        bool          `codec:"r,omitempty"`
	// CleanupMS is the cleanup option of the attempt that this one continues, or 0.
	CleanupMS int64 `codec:"cl,omitempty"`
	// CanRelease indicates that the step may use executions.Release. TimeoutLeftMS, unless it is 0, is what
	// remains of TimeoutMS after one.
	CanRelease    bool  `codec:"crl,omitempty"`
	TimeoutLeftMS int64 `codec:"tlf,omitempty"`
	// Edited indicates that a user has overridden arguments. Every node that supports repairs
	// recognizes the field.
	Edited bool `codec:"ed,omitempty"`
	// StartsUnchecked is the result of that function of scheduler/query, if the execution has Inline.
	StartsUnchecked bool `codec:"su,omitempty"`
	// EventTypes allows a wait to record the type that it expects. Only a leader of version 0.7.0 may
	// leave it unset.
	EventTypes bool `codec:"evt,omitempty"`
	// RunDurable requests that identical calls be counted.
	RunDurable bool `codec:"d,omitempty"`
	// Secrets holds the secrets that the target requests.
	Secrets []Secret `codec:"se,omitempty"`
	// StepDurable indicates that the execution can be suspended at any moment, and that another
	// attempt resumes from there.
	StepDurable bool `codec:"rs,omitempty"`
	// GPUs lists the indexes of the GPUs that the execution may use, among those of its session.
	GPUs []int `codec:"g,omitempty"`
	// Checkpoints holds the checkpoints saved by earlier attempts.
	Checkpoints []query.CheckpointWrite `codec:"cp,omitempty"`
	// History is what a step of a durable run replays.
	History *calls.History `codec:"hi,omitempty"`
	// Once indicates that the step has restart=False.
	Once bool `codec:"on,omitempty"`
	// Recurrent and Streams are copied from the step.
	Recurrent bool   `codec:"rc,omitempty"`
	Streams   string `codec:"sm,omitempty"`
	// WorkspaceName is for links to the web UI.
	WorkspaceName string `codec:"wn,omitempty"`
	// Env holds the workspace's variables as of the start of the run. It is empty until all nodes
	// support it. EnvExpired reports that they are no longer stored.
	Env        map[string]string `codec:"ev,omitempty"`
	EnvExpired bool              `codec:"ex,omitempty"`
	// Sent is copied from the step. Only an agent that offers to run sent code receives it.
	Sent *state.SentCode `codec:"sn,omitempty"`
	// Pausable indicates that the step has no lease of its own, so its expiry only pauses it.
	Pausable bool `codec:"pa,omitempty"`
}

// Secret is an environment variable of one execution.
type Secret struct {
	Name  string `codec:"n"`
	Value string `codec:"v,omitempty"`
	// Missing explains why there is no value, and what to do.
	Missing string `codec:"m,omitempty"`
}

// Abort instructs the agent to kill a process.
type Abort struct {
	Execution string `codec:"e"`
	// Unwind reports that the call will not continue elsewhere, so its function may clean up.
	Unwind bool `codec:"u,omitempty"`
}

// Interrupt instructs the agent to start the clean-up of a workflow. All nodes support it once a
// workflow has declared the option.
type Interrupt struct {
	Execution    string             `codec:"e"`
	Interruption state.Interruption `codec:"i"`
}

// Outcome is the final result that an execution's waiters see, or the response to an input. Unknown
// means that the execution or input does not exist.
type Outcome struct {
	Execution string          `codec:"e"` // or input
	Result    *state.Result   `codec:"r,omitempty"`
	Unknown   bool            `codec:"u,omitempty"`
	Response  *state.Response `codec:"p,omitempty"` // set for an input
	// At is the log time at which the outcome arrived, or 0 if it is unknown.
	At int64 `codec:"t,omitempty"`
	// Stop is as in query.CallerStop.
	Stop string `codec:"s,omitempty"`
}

// SelectDone terminates the response to a polling Select.
type SelectDone struct {
	Execution string `codec:"e"`
	Number    int64  `codec:"n"`
}

// Fenced notifies an agent that its session is lost. The agent kills everything and opens a new
// session.
type Fenced struct {
	Reason string `codec:"r"`
}

// Refused notifies an agent that its session cannot be admitted now, and why. The agent retries
// after a while.
type Refused struct {
	Reason string `codec:"r"`
}

// size returns the approximate size of the frame on the wire. It is used only to bound memory.
func (f *Frame) size() int {
	n := 128
	switch {
	case f.Request != nil:
		n += len(f.Request.Body)
	case f.Check != nil && f.Check.Frame != nil:
		n += f.Check.Frame.size()
	case f.Assign != nil:
		for _, v := range f.Assign.Arguments {
			n += len(v.Data)
		}
		for _, s := range f.Assign.Secrets {
			n += len(s.Value)
		}
		for name, value := range f.Assign.Env {
			n += len(name) + len(value)
		}
		for _, c := range f.Assign.Checkpoints {
			n += len(c.Value.Data)
		}
		if h := f.Assign.History; h != nil {
			n += 48*len(h.Observations) + 16*len(h.Calls)
		}
	case f.Outcome != nil && f.Outcome.Result != nil && f.Outcome.Result.Value != nil:
		n += len(f.Outcome.Result.Value.Data)
	case f.Outcome != nil && f.Outcome.Response != nil && f.Outcome.Response.Value != nil:
		n += len(f.Outcome.Response.Value.Data)
	case f.StreamPart != nil:
		for _, v := range f.StreamPart.Items {
			n += len(v.Data)
		}
	case f.Poll != nil:
		for _, m := range f.Poll.State {
			n += 128 + len(m.Value.Data)
		}
	case f.Renew != nil && f.Renew.Memory != nil:
		n += 32 * len(f.Renew.Memory.Executions)
	case f.Hello != nil:
		n += 64 * (len(f.Hello.Held) + len(f.Hello.Open.Targets))
	}
	return n
}

// FrameHandle is the encoding of frames; unknown fields of newer versions are dropped.
var FrameHandle = func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TimeNotBuiltin = true
	h.Raw = true // a relay forwards a core.Response without decoding it
	return h
}()

var frameCodec = state.NewCodec(FrameHandle)

func EncodeFrames(frames []*Frame) ([]byte, error) {
	out, err := frameCodec.Encode(frames)
	if err != nil {
		return nil, fmt.Errorf("encode frames: %w", err)
	}
	return out, nil
}

func DecodeFrames(data []byte) (frames []*Frame, err error) {
	if err := frameCodec.Decode(data, &frames); err != nil {
		return nil, fmt.Errorf("decode frames: %w", err)
	}
	if len(frames) == 0 || slices.Contains(frames, nil) {
		return nil, errors.New("decode frames: message has no frames, or contains an empty frame")
	}
	return frames, nil
}

// ReadStream requests items of a stream from the node to which a worker is attached. Number is the
// sequence number of the request. Sending the same Number with Cancel set cancels the request.
type ReadStream struct {
	Number uint64 `codec:"n"`
	Stream string `codec:"s,omitempty"`
	Item   int64  `codec:"i,omitempty"`
	Limit  int    `codec:"m,omitempty"`
	Cancel bool   `codec:"o,omitempty"`
}

// StreamPart is the response to ReadStream.
type StreamPart struct {
	Number uint64           `codec:"n"`
	Items  []state.Value    `codec:"i,omitempty"`
	Ending *state.StreamEnd `codec:"e,omitempty"`
}

func Millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// HandlesPerRequest is the maximum number of handles in one request. It keeps the request well
// below the size limit of a log entry.
const HandlesPerRequest = 500

// IsHello reports whether f is the frame that opens a connection.
func IsHello(f *Frame) bool { return f.Hello != nil }
