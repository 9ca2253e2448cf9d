package state

import (
	"cmp"
	"iter"

	"github.com/cespare/xxhash/v2"
)

// TargetType is the declared kind of a target.
type TargetType string

const (
	// TypeTask can be called from other targets only.
	TypeTask TargetType = "task"
	// TypeWorkflow can also be started externally, as a run.
	TypeWorkflow TargetType = "workflow"
)

// Step is one call of a target within a run. Only a repair changes it; its mutable state is in its
// executions.
type Step struct {
	rowCommon
	Run    string     `codec:"r"`
	Number int        `codec:"n"`
	Module string     `codec:"m"`
	Target string     `codec:"t"`
	Type   TargetType `codec:"y"`
	// Parent is the execution that made the call, "" for a root step.
	Parent string `codec:"p,omitempty"`
	// Request is the number of the call among its parent's requests. (Parent, Request) is the
	// step's cause, which is used to detect a request that is retried after a lost response.
	Request   int64   `codec:"q,omitempty"`
	Group     *int    `codec:"g,omitempty"`
	Arguments []Value `codec:"a,omitempty"`
	// WaitFor holds the indexes of the arguments whose handles must have a final outcome before an
	// attempt starts.
	WaitFor []int `codec:"wf,omitempty"`
	// Delay is the delay before the start, and Timeout the timeout of each attempt, both in
	// milliseconds; 0 = none.
	Delay   int64 `codec:"d,omitempty"`
	Timeout int64 `codec:"o,omitempty"`
	// Retries is the retry policy for failed attempts; nil = no retries.
	Retries   *Retries `codec:"b,omitempty"`
	CreatedAt int64    `codec:"c"`
	// DeferKey identifies a group of calls in which only the last one runs. It is "" if the call is
	// not deferred.
	DeferKey string `codec:"dk,omitempty"`
	// Cache determines which earlier calls may be reused for this one; nil = none. CacheKey is the
	// key that it shares with them.
	Cache    *Cache `codec:"ca,omitempty"`
	CacheKey string `codec:"ck,omitempty"`
	// Requires are the step's own tags. Each replaces the run's tag of that name, and an empty list
	// removes it.
	Requires Tags `codec:"rq,omitempty"`
	// MemoKey identifies the step for later calls within the run. It is "" if the step is not
	// memoized.
	MemoKey string `codec:"mk,omitempty"`
	// Alias is an alternative MemoKey, computed from the canonical keys of the arguments, or "" if
	// they have no canonical keys.
	Alias string `codec:"al,omitempty"`
	// Recurrent means that a null value is followed by another attempt, after the delay.
	Recurrent bool `codec:"rc,omitempty"`
	// Durable means that an attempt that is lost with its node or process is followed by another
	// attempt, which reuses the steps that the lost one created. In a durable run this applies to
	// everything that its steps call.
	Durable bool `codec:"du,omitempty"`
	// Once means that a lost attempt is never followed by another, even if the run is durable or
	// the step has retries.
	Once bool `codec:"on,omitempty"`
	// Memo means that the run created by this call of a workflow is memoized.
	Memo bool `codec:"mo,omitempty"`
	// Lease is the lease that its executions get once they have run for a while, in milliseconds; 0
	// = the mesh's setting.
	Lease int64 `codec:"ls,omitempty"`
	// Items is the number of sequential calls of the target that each execution makes; 0 = a
	// regular call.
	Items int `codec:"it,omitempty"`
	// Streams holds the options for writing its streams if its code specifies none, as JSON from
	// the Python package. It is "" if the call specified none either.
	Streams string `codec:"sm,omitempty"`
	// Edited means that a user has replaced arguments, so type annotations determine how they are
	// converted.
	Edited bool `codec:"~e,omitempty"`
	// Item is set if the step represents an item of a map that was previously in a batch.
	Item *Item `codec:"~i,omitempty"`
	// Sent is the code that the step runs, or nil if nodes serve its target.
	Sent *SentCode `codec:"~s,omitempty"`
	// Key is the idempotency key of the call, or "" if an older version has made it.
	Key string `codec:"~~k,omitempty"`
	// Reuses is the number of the step whose result a user has chosen for this call, or 0.
	Reuses int `codec:"~~r,omitempty"`
	// Unmatched lists calls that the step's callers made with different code, and had not made again
	// when it was called. In a strict run, it must not call their targets.
	Unmatched []UnmatchedCall `codec:"~~u,omitempty"`
	// Cleanup means that its caller made the call while it was cleaning up, or inside shield().
	Cleanup bool `codec:"~~v,omitempty"`
	// Trace identifies the span in which the call was made, or is "".
	Trace TraceContext `codec:"~~w,omitempty"`
	// Signature has the names of the arguments, or for a batch those of each call. It is "" if they
	// are unknown.
	Signature Signature `codec:"~~~~s,omitempty"`
	// Map identifies the map whose later items the call has, in a durable run. It is NoMap for any other
	// call there, and "" if that is unknown. It is written under the same condition as Signature.
	Map string `codec:"~~~~t,omitempty"`
	StepOptions
}

// NoMap is the Step.Map of a call that is not for the later items of a map.
const NoMap = "-"

// UnmatchedCall is a step that has called Target, or is itself a call of it.
type UnmatchedCall struct {
	Step   string `codec:"s"`
	Target string `codec:"t"`
}

// Item records where an item of a map was first called.
type Item struct {
	// Batch is the number of the batch's step.
	Batch int `codec:"b"`
	// Index is the item's position in the map, from 0.
	Index int `codec:"i"`
	// Retried reports that the item failed in the batch, and that the step retries it. No decision
	// depends on it.
	Retried bool `codec:"r,omitempty"`
}

// Cache is the cache configuration of a step.
type Cache struct {
	// The key covers all arguments if All is set, and otherwise those at the indexes in Params, in
	// that order.
	All    bool  `codec:"a,omitempty"`
	Params []int `codec:"p,omitempty"`
	// MaxAge is the maximum age of a value in milliseconds since it was recorded; nil = no limit.
	MaxAge *int64 `codec:"m,omitempty"`
	// Namespace is the namespace that calls share; "" = the target. Version distinguishes their
	// results.
	Namespace string `codec:"n,omitempty"`
	Version   string `codec:"v,omitempty"`
}

// Retries is the retry policy of a step for errors, timeouts and abandonments.
type Retries struct {
	// Limit is the number of consecutive failures that are retried, at least 1; nil = unlimited.
	Limit *int `codec:"l,omitempty"`
	// BackoffMin and BackoffMax bound the delay before the next attempt, in milliseconds. With a
	// limit, the delay grows linearly from the minimum to the maximum; without one, it is anywhere
	// between them.
	BackoffMin int64 `codec:"a,omitempty"`
	BackoffMax int64 `codec:"z,omitempty"`
	// Exponential makes the delay double with each failure instead, with jitter.
	Exponential bool `codec:"~e,omitempty"`
}

func (*Step) table() Table { return TableSteps }

func (s *Step) intern(internString func(*string)) {
	internString(&s.Module)
	internString(&s.Target)
	internString((*string)(&s.Type))
	internString((*string)(&s.Signature))
	internString(&s.Map)
}
func (s *Step) key() string { return s.Run + "\x00" + be4(s.Number) }

// ID returns the step's ID.
func (s *Step) ID() StepID { return StepID{Run: s.Run, Number: s.Number} }

// Step returns the step with the given ID, or nil if there is none.
func (v *View) Step(id StepID) *Step {
	return getRow[*Step](v, TableSteps, "id", id.Run+"\x00"+be4(id.Number))
}

// Steps walks a run's steps in the order of their numbers.
func (v *View) Steps(run string) iter.Seq[*Step] {
	return walk[*Step](v, TableSteps, "id", run+"\x00", "")
}

// StepByCause returns the step created by the given request of an execution.
func (v *View) StepByCause(parent ExecutionID, request int64) *Step {
	return getRow[*Step](v, TableSteps, "cause", join(parent.String())+be8(request))
}

// Children walks the steps that an execution submitted, in the order of its requests.
func (v *View) Children(parent ExecutionID) iter.Seq[*Step] {
	return walk[*Step](v, TableSteps, "cause", join(parent.String()), "")
}

// LatestChildren is like Children, in reverse order.
func (v *View) LatestChildren(parent ExecutionID) iter.Seq[*Step] {
	return walkBack[*Step](v, TableSteps, "cause", join(parent.String()), 0, "")
}

// SimilarSteps walks the calls of a durable run that may have the target and arguments of s, oldest
// first. It compares only a hash, which leaves out the references in the arguments.
func (v *View) SimilarSteps(run string, s *Step) iter.Seq[*Step] {
	return walk[*Step](v, TableSteps, "call", join(run)+s.callHash(), "")
}

func (s *Step) callKey() (string, bool) {
	if s.Parent == "" || !s.Durable && !s.Once {
		return "", false
	}
	return join(s.Run) + s.callHash() + be4(s.Number), true
}

func (s *Step) callHash() string {
	var h xxhash.Digest
	h.Reset()
	_, _ = h.WriteString(s.Target)
	for i := range s.Arguments {
		a := &s.Arguments[i]
		canonical, _ := SplitCanonical(a.Canonical)
		if key := cmp.Or(canonical, a.Key, a.BlobKey); key != "" {
			_, _ = h.WriteString(key)
		} else {
			_, _ = h.Write(a.Data)
		}
	}
	return be8(int64(h.Sum64()))
}

// StepByAlias returns a step of the run with the alias, or nil. All such steps have the same
// MemoKey.
func (v *View) StepByAlias(run, alias string) *Step {
	return firstRow[*Step](v, TableSteps, "alias", join(run, alias))
}

// AliasedStep returns a step of the run that has the memo key and an alias, or nil.
func (v *View) AliasedStep(run, memoKey string) *Step {
	return firstRow[*Step](v, TableSteps, "aliased", join(run, memoKey))
}
