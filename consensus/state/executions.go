package state

import "iter"

// Tier orders the queue: work that others wait for comes before new roots.
type Tier uint8

const (
	// TierChild: called by an execution.
	TierChild Tier = iota
	// TierRoot: the root step of a run.
	TierRoot
)

// Execution is one attempt of a step.
//
// It is waiting (for a due time that has not come: Due is false; or for others: Wait is set), queued, assigned (Session is
// set) or done (Result is set).
type Execution struct {
	rowCommon
	Run     string `codec:"r"`
	Step    int    `codec:"s"`
	Attempt int    `codec:"a"`
	// Workspace, Module, Target, Type and Tier are copies: they are the queue's order.
	Workspace string     `codec:"w"`
	Module    string     `codec:"m"`
	Target    string     `codec:"t"`
	Type      TargetType `codec:"y"`
	Tier      Tier       `codec:"i"`
	// CreatedAt, ExecuteAfter (0 = at once), AssignedAt and CompletedAt are log time, milliseconds.
	CreatedAt    int64 `codec:"c"`
	ExecuteAfter int64 `codec:"x,omitempty"`
	// Due is false while ExecuteAfter is ahead.
	Due         bool   `codec:"u"`
	Session     string `codec:"e,omitempty"`
	AssignedAt  int64  `codec:"g,omitempty"`
	CompletedAt int64  `codec:"o,omitempty"`
	// Node is the id of the node it was given to; it stays when the session's row is gone.
	Node   string  `codec:"n,omitempty"`
	Result *Result `codec:"z,omitempty"`
	// Requires is the text of the tags that it needs, of its run and step together.
	Requires string `codec:"rq,omitempty"`
	// Failures is how many attempts immediately before this one failed, one after the other.
	Failures int `codec:"f,omitempty"`
	// Wait says that it is not placed before something else is final. Of what it is, the rows of table waits tell.
	Wait WaitMode `codec:"wm,omitempty"`
	// Losses is how many attempts of a durable step immediately before this one were lost without having completed a step.
	Losses int `codec:"lo,omitempty"`
	// Lap is the attempt with which the present recurrence began, 0 for the first: in durable runs calls of an earlier one are
	// not found again.
	Lap int `codec:"lp,omitempty"`
	// MemoKey is that of its step.
	MemoKey string `codec:"mk,omitempty"`
	// Once, DeferKey and CacheKey are those of its step. Once is also set when an execution was lost that had opened a stream.
	Once     bool   `codec:"on,omitempty"`
	DeferKey string `codec:"dk,omitempty"`
	CacheKey string `codec:"ck,omitempty"`
	// Lease is how long it may be without contact, milliseconds: 0 = as long as its session says, LeaseOver = it has ended. A
	// longer lease stays in force after the result until the process is known to be gone.
	Lease int64 `codec:"ls,omitempty"`
	// Behind is the name behind whose limit it waits, so that it is passed over while that is full. It is only set for names that have
	// the value of an argument; for others a look at the target is enough.
	Behind string `codec:"bh,omitempty"`
	// Priority is that of its run.
	Priority int `codec:"pr,omitempty"`
	// Order is the number of its run among those of a trigger, which start in that order; else 0.
	Order int64 `codec:"or,omitempty"`
	// Code names the deployed code that it runs, "" for what its node has by itself.
	Code string `codec:"co,omitempty"`
	// Files is DeclaredTarget.Files of the session that it was given to; before that, what it would best have, "" = any. OtherFiles: it did not get them.
	Files      string `codec:"fi,omitempty"`
	OtherFiles bool   `codec:"of,omitempty"`
	// CreatedBy is who had the step run again, as in Run; "" for all other attempts.
	CreatedBy string `codec:"by,omitempty"`
	// Used is what it has used, nil until its node has said that.
	Used *Usage `codec:"~u,omitempty"`
	// Expects is how many bytes of memory it is expected to use because an earlier attempt ran out of memory, 0 if none did.
	Expects int64 `codec:"~x,omitempty"`
	// FailedItems is how many calls of a batch have failed for good, although the batch has a value.
	FailedItems int `codec:"~f,omitempty"`
	// Repair is nil unless a person has repaired the step with this attempt.
	Repair *Repair `codec:"~r,omitempty"`
	// ReplaysFrom is the first of the interrupted attempts that this one resumes, or 0 if it starts
	// after a failure, a rerun or suspend().
	ReplaysFrom int `codec:"~p,omitempty"`
	// KeepsFailures and ForgetsFailures are what a rerun was asked to do with handled failures.
	KeepsFailures   bool `codec:"~k,omitempty"`
	ForgetsFailures bool `codec:"~g,omitempty"`
	// Warnings say where a replay may have repeated or dropped a call.
	Warnings []string `codec:"~w,omitempty"`
}

// LeaseOver is the Lease of an execution of which nothing can be alive any more.
const LeaseOver = -1

func (*Execution) table() Table { return TableExecutions }

func (e *Execution) shared(share func(*string)) {
	share(&e.Workspace)
	share(&e.Module)
	share(&e.Target)
	share((*string)(&e.Type))
	share(&e.Session)
	share(&e.Node)
	share(&e.Requires)
	share(&e.Code)
	share(&e.Files)
}

func (e *Execution) key() string { return executionKey(e.ID()) }

func executionKey(id ExecutionID) string {
	return id.Run + "\x00" + be4(id.Step) + be4(id.Attempt)
}

// ID names the execution.
func (e *Execution) ID() ExecutionID {
	return ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Attempt}
}

// Queued tells whether it waits for a session.
func (e *Execution) Queued() bool { return e.Timely() && e.Wait == WaitNone }

// Timely tells whether it was not given away yet though its time has come.
func (e *Execution) Timely() bool { return e.Result == nil && e.Session == "" && e.Due }

// Class is the queue that an execution stands in: all in it can run on the same sessions.
type Class struct {
	Workspace, Module, Target string
	Type                      TargetType
	// Code is the deployed code that is needed, "" for what nodes have by themselves.
	Code string
	// Requires is the text of the tags that are needed.
	Requires string
	// Behind is the name behind whose limit all in it wait, "" for none.
	Behind string
}

// target is where the classes of a target begin.
func (c Class) target() string {
	return join(c.Workspace, c.Module, c.Target, string(c.Type), c.Code)
}

// behindMark puts the classes that wait behind names after the others of their target, so that one seek passes them over.
const behindMark = "\xfe"

func (c Class) key() string {
	if c.Behind != "" {
		return c.target() + behindMark + join(c.Behind, c.Requires)
	}
	return c.target() + join(c.Requires)
}

// Untagged is the class with nothing but its target and code: what sessions declare.
func (c Class) Untagged() Class {
	c.Requires, c.Behind = "", ""
	return c
}

// Next is the place in the queues behind the class.
func (c Class) Next() string { return c.key() + "\xff" }

// Past is the place in the queues behind all classes of c's target whose Requires begins with the text.
func (c Class) Past(requires string) string {
	return c.target() + requires + "\xff"
}

// PastTarget is the place in the queues behind all classes of c's target, whatever their code and tags. Those without code come first.
func (c Class) PastTarget() string {
	return join(c.Workspace, c.Module, c.Target, string(c.Type)) + "\xff"
}

// Class of the execution.
func (e *Execution) Class() Class {
	return Class{e.Workspace, e.Module, e.Target, e.Type, e.Code, e.Requires, e.Behind}
}

func (e *Execution) queueKey() string {
	return e.Class().key() + string([]byte{byte(e.Tier)}) + be8(e.Turn(0)) + be8(e.Order) + e.key()
}

// priorityLead is how much longer something would have to wait to come before what has a priority that is higher by one, milliseconds.
const priorityLead = 10 * 60 * 1000

// NewRunsWait is for how long, milliseconds, a new run lets calls come first that others wait for. So runs are finished before others are begun, and
// even a very long run does not keep new ones out.
const NewRunsWait = 60 * 1000

// Turn orders what is queued: the lowest comes first. It is the time since which the execution waits, or its target does if that was served
// later, less a lead for its priority.
func (e *Execution) Turn(served int64) int64 {
	turn := max(e.ExecuteAfter, e.CreatedAt, served) - int64(e.Priority)*priorityLead
	if e.Tier == TierRoot {
		turn += NewRunsWait
	}
	return turn
}

// Served is what placement remembers of a target.
type Served struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// At is when an execution was last given to a session, log time.
	At int64 `codec:"a"`
	// Peaks are the bytes of memory that its latest executions have used, the latest last. There are none if all of these were below NotableMemory.
	Peaks []int64 `codec:"p,omitempty"`
}

func (*Served) table() Table  { return TableServed }
func (s *Served) key() string { return join(s.Workspace, s.Module, s.Target) }

// Served gives a copy of the row of a target, or a new one if the target was never served.
func (v *View) Served(workspace, module, target string) Served {
	if s := one[*Served](v, TableServed, "id", join(workspace, module, target)); s != nil {
		return *s
	}
	return Served{Workspace: workspace, Module: module, Target: target}
}

// AllServed walks the targets of a workspace that were ever served.
func (v *View) AllServed(workspace string) iter.Seq[*Served] {
	return walk[*Served](v, TableServed, "id", join(workspace), "")
}

// memoisable tells whether a later call with the same key may be given it: it is open or gave a value, or has the outcome of
// another, or was lost and may not be called again. What was retried is found by its newest attempt.
func (e *Execution) memoisable() bool {
	return e.MemoKey != "" && (e.Result == nil || e.Result.Type == ResultValue || e.Result.Link != "" || e.Once && e.Result.Lost())
}

func (e *Execution) memoKey() string {
	key := e.MemoKey
	if !e.memoisable() {
		key = failedMark + key
	}
	return join(e.Run, e.Workspace, key) + be8(e.CreatedAt) + e.key()
}

// Memoised walks the executions of a run in a workspace with the memo key that are open or gave a value, newest first.
func (v *View) Memoised(run, workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "memo", join(run, workspace, key), 0, "")
}

// failedMark keeps what has failed apart from what may be given to later calls.
const failedMark = "failed "

// failed tells whether it ended with something else than a value, and nothing follows it.
func (e *Execution) failed() bool {
	return e.MemoKey != "" && e.Result != nil && e.Result.Retry == 0 && !e.memoisable()
}

// Failed walks the executions of a run in a workspace with the memo key that have failed for good, newest first.
func (v *View) Failed(run, workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "memo", join(run, workspace, failedMark+key), 0, "")
}

// Execution reads an execution, nil when there is none.
func (v *View) Execution(id ExecutionID) *Execution {
	return one[*Execution](v, TableExecutions, "id", executionKey(id))
}

// Attempts walks a step's executions, oldest first.
func (v *View) Attempts(id StepID) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "id", id.Run+"\x00"+be4(id.Number), "")
}

// AttemptsBefore walks the earlier executions of the same step, newest first.
func (v *View) AttemptsBefore(id ExecutionID) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		for attempt := id.Attempt - 1; attempt > 0; attempt-- {
			e := v.Execution(ExecutionID{Run: id.Run, Step: id.Step, Attempt: attempt})
			if e == nil || !yield(e) {
				return
			}
		}
	}
}

// LatestAttempt of a step, nil when the step is unknown.
func (v *View) LatestAttempt(id StepID) *Execution {
	return last[*Execution](v, TableExecutions, "id", id.Run+"\x00"+be4(id.Number))
}

// RunExecutions walks a run's executions by step number, from the given step on. Only a walk from step 0 is watched.
func (v *View) RunExecutions(run string, fromStep int) iter.Seq[*Execution] {
	from := ""
	if fromStep > 0 {
		from = run + "\x00" + be4(fromStep)
	}
	return walk[*Execution](v, TableExecutions, "id", run+"\x00", from)
}

// Assigned walks the unfinished executions that were given to a session.
func (v *View) Assigned(session string) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		for e := range v.Leased(session) {
			if e.Result == nil && !yield(e) {
				return
			}
		}
	}
}

// Leased walks the executions that were given to a session and are unfinished, or have a longer lease that has not ended.
func (v *View) Leased(session string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "session", join(session), "")
}

// Unfinished walks the executions of a workspace that have no result.
func (v *View) Unfinished(workspace string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "open", join(workspace), "")
}

// Queue walks one class, children before roots, oldest first.
func (v *View) Queue(c Class) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "queue", c.key(), "")
}

// ClassFrom is the first class at or behind a place in the queues, "" for the first of all; false when there is none. It
// costs one seek, whatever stands in the class.
func (v *View) ClassFrom(place string) (Class, bool) {
	for e := range walk[*Execution](v, TableExecutions, "queue", "", place) {
		return e.Class(), true
	}
	return Class{}, false
}

// Classes walks the classes in which something is queued.
func (v *View) Classes() iter.Seq[Class] {
	return func(yield func(Class) bool) {
		for c, ok := v.ClassFrom(""); ok && yield(c); {
			c, ok = v.ClassFrom(c.Next())
		}
	}
}

// QueueOf is the place in the queues at which the classes of a workspace begin, for ClassFrom, or those of a module in it.
func QueueOf(workspace string, module ...string) string {
	return join(append([]string{workspace}, module...)...)
}

// Linked walks the executions whose result says that they have the outcome of this one.
func (v *View) Linked(id ExecutionID) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "linked", join(id.String()), "")
}

// Deferrable walks the executions of a class's workspace and target with the defer key that no agent was given yet.
func (v *View) Deferrable(c Class, key string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "defer", join(c.Workspace, c.Module, c.Target, key), "")
}

// Cached walks the executions of a workspace with the cache key that are open or gave a value, newest first.
func (v *View) Cached(workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "cache", join(workspace, key), 0, "")
}

// NextDue is the waiting execution with the nearest due time, nil when there is none.
func (v *View) NextDue() *Execution { return first[*Execution](v, TableExecutions, "due", "") }

// EndedRoots walks the executions of root steps that have their result, the one that has had it longest first.
func (v *View) EndedRoots() iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "ended", "", "")
}
