package state

import "iter"

// Tier orders the queue: child calls, which other executions wait for, come before new root steps.
type Tier uint8

const (
	// TierChild is for calls made by an execution.
	TierChild Tier = iota
	// TierRoot is for the root step of a run.
	TierRoot
)

// Execution is one attempt of a step.
//
// It is either waiting (for its due time, if Due is false, or for its dependencies, if Wait is
// set), queued, assigned (Session is set) or done (Result is set).
type Execution struct {
	rowCommon
	Run     string `codec:"r"`
	Step    int    `codec:"s"`
	Attempt int    `codec:"a"`
	// Workspace, Module, Target, Type and Tier are denormalized, because they determine the queue
	// order.
	Workspace string     `codec:"w"`
	Module    string     `codec:"m"`
	Target    string     `codec:"t"`
	Type      TargetType `codec:"y"`
	Tier      Tier       `codec:"i"`
	// CreatedAt, ExecuteAfter (0 = immediately), AssignedAt and CompletedAt are log times in
	// milliseconds.
	CreatedAt    int64 `codec:"c"`
	ExecuteAfter int64 `codec:"x,omitempty"`
	// Due is false while ExecuteAfter is in the future.
	Due         bool   `codec:"u"`
	Session     string `codec:"e,omitempty"`
	AssignedAt  int64  `codec:"g,omitempty"`
	CompletedAt int64  `codec:"o,omitempty"`
	// Node is the ID of the node that the execution was assigned to. It is kept after the session's
	// row is deleted.
	Node   string  `codec:"n,omitempty"`
	Result *Result `codec:"z,omitempty"`
	// Requires is the canonical string of the tags that its run and step together require.
	Requires string `codec:"rq,omitempty"`
	// Failures is the number of consecutive failed attempts immediately before this one.
	Failures int `codec:"f,omitempty"`
	// Wait means that the execution is not placed until its dependencies have a final outcome. The
	// rows of the waits table identify what it is waiting for.
	Wait WaitMode `codec:"wm,omitempty"`
	// Losses is the number of attempts of a durable step immediately before this one that were lost
	// without completing a step.
	Losses int `codec:"lo,omitempty"`
	// RecurrenceStart is the attempt with which the current recurrence started, or 0 for the first.
	// In durable runs, calls from an earlier recurrence are not reused.
	RecurrenceStart int `codec:"lp,omitempty"`
	// MemoKey is copied from the step.
	MemoKey string `codec:"mk,omitempty"`
	// Once, DeferKey and CacheKey are copied from the step. Once is also set if an execution that
	// had opened a stream was lost.
	Once     bool   `codec:"on,omitempty"`
	DeferKey string `codec:"dk,omitempty"`
	CacheKey string `codec:"ck,omitempty"`
	// Lease is how long the execution may be out of contact, in milliseconds: 0 = the session's
	// lease, LeaseEnded = the lease has ended. An extended lease remains valid after the result is
	// recorded, until the process is known to have exited.
	Lease int64 `codec:"ls,omitempty"`
	// BlockedBy is the name of the limit that the execution is waiting for, so that it is skipped
	// while that limit is full. It is set only for names that contain the value of an argument; for
	// other names, checking the target is enough.
	BlockedBy string `codec:"bh,omitempty"`
	// Priority is copied from the run.
	Priority int `codec:"pr,omitempty"`
	// Order sorts the executions that were queued in the same millisecond: new runs, and the attempts
	// of Celery tasks. It is a Scratch.Position, or the sequence number among a trigger's runs.
	Order int64 `codec:"or,omitempty"`
	// Code identifies the deployed or sent code that it runs, or is "" for the node's local code.
	Code string `codec:"co,omitempty"`
	// Files is the DeclaredTarget.Files of the session that it was assigned to. Before assignment
	// it is the preferred value; "" = any. FilesDiffer means that the preference was not met.
	Files       string `codec:"fi,omitempty"`
	FilesDiffer bool   `codec:"of,omitempty"`
	// CreatedBy identifies the caller that reran the step, as in Run. It is "" for all other
	// attempts.
	CreatedBy string `codec:"by,omitempty"`
	// Usage is the execution's resource usage, or nil until its node has reported it.
	Usage *Usage `codec:"~u,omitempty"`
	// ExpectedMemory is its expected memory use in bytes if an earlier attempt ran out of memory,
	// and otherwise 0.
	ExpectedMemory int64 `codec:"~x,omitempty"`
	// FailedItems is the number of calls in a batch that failed permanently although the batch
	// returned a value.
	FailedItems int `codec:"~f,omitempty"`
	// Repair is nil unless a user repaired the step with this attempt.
	Repair *Repair `codec:"~r,omitempty"`
	// ReplayFrom is the first of the interrupted attempts that this one resumes, or 0 if it starts
	// after a failure, a rerun or suspend().
	ReplayFrom int `codec:"~p,omitempty"`
	// KeepFailures and ForgetFailures record a rerun's option for how to treat handled failures.
	KeepFailures   bool `codec:"~k,omitempty"`
	ForgetFailures bool `codec:"~g,omitempty"`
	// AcceptChanges means that a user has allowed its calls to differ from those of earlier attempts.
	AcceptChanges bool `codec:"~~k,omitempty"`
	// Reuse lists the steps whose results a user has chosen for the calls that differ, in order.
	Reuse []string `codec:"~~r,omitempty"`
	// KeepLimits is the keep_limits option of its code, or nil if there is none.
	KeepLimits *bool `codec:"~~l,omitempty"`
	// KeptLimits names the concurrency limits that it has from an earlier attempt. It is cleared when
	// the execution is assigned or finishes.
	KeptLimits []string `codec:"~~n,omitempty"`
	// NodeLoss is nil unless its node failed while running it.
	NodeLoss *NodeLoss `codec:"~~x,omitempty"`
	// CleanupTimeout is the cleanup option of a workflow that has started, in milliseconds, or 0.
	CleanupTimeout int64 `codec:"~~t,omitempty"`
	// Interruption is set once such a workflow has been cancelled or has timed out.
	Interruption *Interruption `codec:"~~u,omitempty"`
	// EnvRevision identifies the environment variables that it gets (EnvVersion).
	EnvRevision int64 `codec:"~~v,omitempty"`
	// Warnings describe problems, such as where a replay may have repeated or dropped a call.
	Warnings []string `codec:"~w,omitempty"`
	// Job determines the execution's lane in the queue. It is cleared when the execution finishes.
	Job Job `codec:"~~j,omitempty"`
	// Facts is nil if there are none, or if an older version has ended the execution.
	Facts *Facts `codec:"~~~f,omitempty"`
	// Resumption is nil unless the previous attempt has released its process under release-waiting.
	Resumption *Resumption `codec:"~~~r,omitempty"`
	// BatchFailure is nil unless it is the first retry of an item. It is written under the same
	// condition as Step.Signature.
	BatchFailure *BatchFailure `codec:"~~~~i,omitempty"`
	// HasCachedCaller reports that a direct or indirect caller has a cache key.
	HasCachedCaller bool `codec:"~~~~~c,omitempty"`
	// Inputs is nil unless it has ended, and it or one of its callers is cached.
	Inputs *CacheInputs `codec:"~~~~~i,omitempty"`
	// Origin is nil unless it is a cache hit.
	Origin *CacheOrigin `codec:"~~~~~o,omitempty"`
	// Unchecked lists the executions whose results it uses if its process finds their inputs unchanged.
	Unchecked []string `codec:"~~~~~u,omitempty"`
	// CodeHash is the DeclaredTarget.CodeHash of the last attempt of a run's workflow, once it has ended.
	CodeHash string `codec:"ch,omitempty"`
	// InlineIn is the number of the calling step if it runs in the process of that step, and otherwise 0. It
	// then has no Session.
	InlineIn int `codec:"il,omitempty"`
	// InlineAttempt is the attempt of that step that has started it, or 0.
	InlineAttempt int `codec:"ila,omitempty"`
	// StartsUnmarked is set at the assignment of a Celery task that need not wait for the commit of its mark.
	StartsUnmarked bool `codec:"su,omitempty"`
}

// LeaseEnded is the Lease of an execution whose processes can no longer be alive.
const LeaseEnded = -1

func (*Execution) table() Table { return TableExecutions }

func (e *Execution) intern(internString func(*string)) {
	internString(&e.Workspace)
	internString(&e.Module)
	internString(&e.Target)
	internString((*string)(&e.Type))
	internString(&e.Session)
	internString(&e.Node)
	internString(&e.Requires)
	internString(&e.Code)
	internString(&e.Files)
	internString(&e.Job.Owner)
	internString(&e.Job.CeleryQueue)
}

func (e *Execution) key() string { return executionKey(e.ID()) }

func executionKey(id ExecutionID) string {
	return id.Run + "\x00" + be4(id.Step) + be4(id.Attempt)
}

// ID returns the execution's ID.
func (e *Execution) ID() ExecutionID {
	return ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Attempt}
}

// Queued reports whether the execution is waiting for a session.
func (e *Execution) Queued() bool {
	return e.DueAndUnassigned() && e.Wait == WaitNone && e.InlineIn == 0
}

// DueAndUnassigned reports whether the execution is due but not yet assigned.
func (e *Execution) DueAndUnassigned() bool { return e.Result == nil && e.Session == "" && e.Due }

// Class identifies the queue of an execution. All executions in a class can run on the same
// sessions.
type Class struct {
	Workspace, Module, Target string
	Type                      TargetType
	// Code is the required deployed or sent code, or "" for the nodes' local code.
	Code string
	// Requires is the canonical string of the required tags.
	Requires string
	// BlockedBy is the name of the limit that the class is waiting for, or "" for none.
	BlockedBy string
	// KeepsLimits reports that its executions have KeptLimits, so a full limit need not block them.
	KeepsLimits bool
}

// targetPrefix returns the key prefix of the classes of c's target.
func (c Class) targetPrefix() string {
	return join(c.Workspace, c.Module, c.Target, string(c.Type), c.Code)
}

// blockedMark sorts the classes that are waiting for limits after the other classes of their
// target, so that one seek skips them.
const blockedMark = "\xfe"

// keepsMark sorts the classes that keep limits after those of their target that do not.
const keepsMark = "\xfd"

// unblockedPrefix returns the key prefix of the classes that differ from c only in Requires, if it
// is not waiting for a limit.
func (c Class) unblockedPrefix() string {
	if c.KeepsLimits {
		return c.targetPrefix() + keepsMark
	}
	return c.targetPrefix()
}

func (c Class) key() string {
	if c.BlockedBy != "" {
		return c.targetPrefix() + blockedMark + join(c.BlockedBy, c.Requires)
	}
	return c.unblockedPrefix() + join(c.Requires)
}

// Untagged returns the class with only its target and code, which is what sessions declare.
func (c Class) Untagged() Class {
	c.Requires, c.BlockedBy, c.KeepsLimits = "", "", false
	return c
}

// Next returns the position in the queues just after the class.
func (c Class) Next() string { return c.key() + "\xff" }

// PositionAfter returns the position in the queues after all classes of c's target whose Requires
// has the given prefix. Unless the prefix is empty, it covers only those with c's KeepsLimits.
func (c Class) PositionAfter(requires string) string {
	if requires == "" {
		return c.targetPrefix() + "\xff"
	}
	return c.unblockedPrefix() + requires + "\xff"
}

// PositionAfterTarget returns the position in the queues after all classes of c's target,
// regardless of code and tags. Classes without code sort first.
func (c Class) PositionAfterTarget() string {
	return join(c.Workspace, c.Module, c.Target, string(c.Type)) + "\xff"
}

// Class returns the execution's class.
func (e *Execution) Class() Class {
	return Class{e.Workspace, e.Module, e.Target, e.Type, e.Code, e.Requires, e.BlockedBy, len(e.KeptLimits) > 0}
}

// priorityHeadStart is the head start, in milliseconds of waiting time, that each level of priority
// is worth.
const priorityHeadStart = 10 * 60 * 1000

// NewRunDelay is how long, in milliseconds, a new run yields to calls that other executions are
// waiting for. Runs therefore finish before new ones begin, but a very long run does not starve new
// ones.
const NewRunDelay = 60 * 1000

// YieldsToCalls reports whether the execution is queued like a new run. That includes a released child
// workflow, or thousands that resume at once would all precede their own calls and every new run.
func (e *Execution) YieldsToCalls() bool { return e.Tier == TierRoot || e.Resumption != nil }

// SortKey returns the execution's sort key in the queue; the lowest goes first. The key is the time
// at which the execution started waiting, or lastServed if that is later, minus a head start for
// its priority.
func (e *Execution) SortKey(lastServed int64) int64 {
	queuedAt := e.CreatedAt
	if e.Resumption != nil {
		queuedAt = e.Resumption.QueuedAt
	}
	sortKey := max(e.ExecuteAfter, queuedAt, lastServed) - int64(e.Priority)*priorityHeadStart
	if e.YieldsToCalls() {
		sortKey += NewRunDelay
	}
	return sortKey
}

// TargetHistory is the placement history of a target.
type TargetHistory struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	Target    string `codec:"t"`
	// At is the log time at which an execution was last assigned to a session.
	At int64 `codec:"a"`
	// Peaks holds the peak memory usage of the target's latest executions in bytes, newest last. It
	// is empty if all of them were below MinTrackedMemory.
	Peaks []int64 `codec:"p,omitempty"`
	// PeakSource is nil until the first peak is recorded.
	PeakSource *PeakSource `codec:"~l,omitempty"`
	// Turns records which owners and jobs were served recently, oldest first.
	Turns []Turn `codec:"~t,omitempty"`
	// Suspect is the target's latest call under which several nodes were lost, or nil.
	Suspect *Suspect `codec:"~~s,omitempty"`
	// FailedAttempts counts the failures since the target last returned a value, and FailingSince is the
	// log time of the first.
	FailedAttempts int   `codec:"~~~a,omitempty"`
	FailingSince   int64 `codec:"~~~s,omitempty"`
}

// PeakSource describes the origin of a target's memory peaks.
type PeakSource struct {
	// Version identifies the code that was measured: its deployed code or the digest of its files.
	Version string `codec:"v,omitempty"`
	// ResetAt is the log time at which the peaks were last discarded, or 0.
	ResetAt int64 `codec:"r,omitempty"`
}

func (*TargetHistory) table() Table  { return TableTargetHistories }
func (s *TargetHistory) key() string { return join(s.Workspace, s.Module, s.Target) }

// TargetHistory returns a copy of a target's row, or a new row if none of the target's executions
// has ever been assigned.
func (v *View) TargetHistory(workspace, module, target string) TargetHistory {
	if s := getRow[*TargetHistory](v, TableTargetHistories, "id", join(workspace, module, target)); s != nil {
		return *s
	}
	return TargetHistory{Workspace: workspace, Module: module, Target: target}
}

// TargetHistories walks the histories of the targets in a workspace that have had an execution
// assigned.
func (v *View) TargetHistories(workspace string) iter.Seq[*TargetHistory] {
	return walk[*TargetHistory](v, TableTargetHistories, "id", join(workspace), "")
}

// memoizable reports whether a later call with the same key may reuse the execution: it is
// unfinished, returned a value, has the outcome of another execution, or was lost and must not be
// called again. For a retried step, the newest attempt is matched.
func (e *Execution) memoizable() bool {
	if e.MemoKey == "" || e.Result == nil {
		return e.MemoKey != ""
	}
	mayHaveHadEffect := e.Once && e.Result.Lost() && (e.Facts == nil || !e.Facts.NoEffect)
	return e.Result.Type == ResultValue || e.Result.Link != "" || mayHaveHadEffect
}

func (e *Execution) memoKey() string {
	key := e.MemoKey
	if !e.memoizable() {
		key = failedMark + key
	}
	return join(e.Run, e.Workspace, key) + be8(e.CreatedAt) + e.key()
}

// Memoized walks the executions of a run in a workspace that have the memo key and are unfinished
// or returned a value, newest first.
func (v *View) Memoized(run, workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "memo", join(run, workspace, key), 0, "")
}

// failedMark separates failed executions from those that later calls may reuse.
const failedMark = "failed "

// failed reports whether the execution ended without a value and no attempt follows it.
func (e *Execution) failed() bool {
	return e.MemoKey != "" && e.Result != nil && e.Result.Retry == 0 && !e.memoizable()
}

// Failed walks the executions of a run in a workspace that have the memo key and failed
// permanently, newest first.
func (v *View) Failed(run, workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "memo", join(run, workspace, failedMark+key), 0, "")
}

// FailedBefore is like Failed for the memo key of a step, but starts with the newest execution that
// was created before the step.
func (v *View) FailedBefore(s *Step, workspace string) iter.Seq[*Execution] {
	prefix := join(s.Run, workspace, failedMark+s.MemoKey)
	return walkBack[*Execution](v, TableExecutions, "memo", prefix, s.CreatedAt, executionKey(ExecutionID{Run: s.Run, Step: s.Number}))
}

// Execution returns the execution with the given ID, or nil if there is none.
func (v *View) Execution(id ExecutionID) *Execution {
	return getRow[*Execution](v, TableExecutions, "id", executionKey(id))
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

// LatestAttempt returns the latest execution of a step, or nil if the step is unknown.
func (v *View) LatestAttempt(id StepID) *Execution {
	return lastRow[*Execution](v, TableExecutions, "id", id.Run+"\x00"+be4(id.Number))
}

// RunExecutions walks a run's executions by step number, starting at fromStep. Only a walk from
// step 0 is watched.
func (v *View) RunExecutions(run string, fromStep int) iter.Seq[*Execution] {
	from := ""
	if fromStep > 0 {
		from = run + "\x00" + be4(fromStep)
	}
	return walk[*Execution](v, TableExecutions, "id", run+"\x00", from)
}

// Assigned walks the unfinished executions that are assigned to a session.
func (v *View) Assigned(session string) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		for e := range v.Leased(session) {
			if e.Result == nil && !yield(e) {
				return
			}
		}
	}
}

// Leased walks the executions that were assigned to a session and either are unfinished or have an
// extended lease that has not ended.
func (v *View) Leased(session string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "session", join(session), "")
}

// Unfinished walks the executions of a workspace that have no result.
func (v *View) Unfinished(workspace string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "open", join(workspace), "")
}

// UnfinishedFrom is like Unfinished, but starts at an ID.
func (v *View) UnfinishedFrom(workspace string, from ExecutionID) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "open", join(workspace), join(workspace)+executionKey(from))
}

// Queue walks one class lane by lane, children before roots.
func (v *View) Queue(c Class) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "queue", c.key(), "")
}

// ClassFrom returns the first class at or after a position in the queues, where "" is the start. It
// returns false if there is none. It costs one seek, regardless of the size of the class.
func (v *View) ClassFrom(position string) (Class, bool) {
	for e := range walk[*Execution](v, TableExecutions, "queue", "", position) {
		return e.Class(), true
	}
	return Class{}, false
}

// Classes walks the classes that have queued executions.
func (v *View) Classes() iter.Seq[Class] {
	return func(yield func(Class) bool) {
		for c, ok := v.ClassFrom(""); ok && yield(c); {
			c, ok = v.ClassFrom(c.Next())
		}
	}
}

// QueuePosition returns the position in the queues at which the classes of a workspace, or of one
// of its modules, begin. It is for use with ClassFrom.
func QueuePosition(workspace string, module ...string) string {
	return join(append([]string{workspace}, module...)...)
}

// Linked walks the executions whose result links to the outcome of the given one.
func (v *View) Linked(id ExecutionID) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "linked", join(id.String()), "")
}

// Deferrable walks the executions of a class's workspace and target that have the defer key and are
// not yet assigned to an agent.
func (v *View) Deferrable(c Class, key string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "defer", join(c.Workspace, c.Module, c.Target, key), "")
}

// Cached walks the executions of a workspace that have the cache key and are unfinished or returned
// a value, newest first.
func (v *View) Cached(workspace, key string) iter.Seq[*Execution] {
	return walkBack[*Execution](v, TableExecutions, "cache", join(workspace, key), 0, "")
}

// NextDue returns the waiting execution with the earliest due time, or nil if there is none.
func (v *View) NextDue() *Execution { return firstRow[*Execution](v, TableExecutions, "due", "") }

// EndedRoots walks the executions of root steps that have a result, in order of completion.
func (v *View) EndedRoots() iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "ended", "", "")
}
