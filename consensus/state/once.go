package state

import "iter"

// OnceKey is the record of an effect that must not repeat (once=). It belongs to no run, and so
// outlives the run that has claimed it.
type OnceKey struct {
	rowCommon
	Workspace string `codec:"w"`
	Key       string `codec:"k"`
	// Arguments is a hash of the arguments of the call, or "" if the next call may have any.
	Arguments string     `codec:"a"`
	Status    OnceStatus `codec:"s"`
	// UsedAt is the log time at which the status last changed.
	UsedAt int64 `codec:"t"`
	// Execution is the attempt that has last claimed the key, and Target the name of its function.
	// Both are "" once the record is erased, or a user has decided its status.
	Execution string `codec:"e,omitempty"`
	Target    string `codec:"f,omitempty"`
	// Resumes reports that Execution is the root of a durable run, which a later call continues.
	Resumes bool `codec:"r,omitempty"`
	// IdempotencyKey is "" in the first generation, unless the first call had already used another
	// one than the key's.
	IdempotencyKey string `codec:"i,omitempty"`
	// Partial reports that it has failed after calls that only its own step would not repeat.
	Partial bool `codec:"p,omitempty"`
	// MaybeUndone reports that it has succeeded, and that a run has then made calls that may undo it.
	MaybeUndone bool `codec:"u,omitempty"`
	// Value is the result. It is nil if that is large or refers to other data, and so is only stored
	// in its run.
	Value *Value `codec:"v,omitempty"`
	// EndedGenerations counts the generations that were refused or undone.
	EndedGenerations int `codec:"g,omitempty"`
	// LastUndone is the last generation that was undone, or 0.
	LastUndone int `codec:"n,omitempty"`
	// UndoneBy is the step of the task that has undone the last generation. It is "" if a user has, or
	// once that task has succeeded or the next generation is in use.
	UndoneBy string `codec:"b,omitempty"`
	// Repeats reports that an attempt before Execution may have had the effect of this generation.
	Repeats bool `codec:"~r,omitempty"`
	// RaisedWithoutKey reports that it has failed without reading its idempotency key.
	RaisedWithoutKey bool `codec:"~w,omitempty"`
	// AwaitedEvent is the last event key for which a workflow that has succeeded has waited, or "".
	AwaitedEvent string `codec:"~e,omitempty"`
	// FirstTryAt is the log time of the first claim of this generation. It is 0 if a version before
	// 0.6.0 has decided that claim.
	FirstTryAt int64 `codec:"~f,omitempty"`
	// SentEarlier reports that an attempt has read the idempotency key of this generation. It may omit
	// Execution: see HasSentKey.
	SentEarlier bool `codec:"~s,omitempty"`
	// Window is how long after FirstTryAt the key may be sent again, in milliseconds, or 0 for no limit.
	Window int64 `codec:"~x,omitempty"`
	// Module is that of Target. It is "" if a version before 0.7.0 has decided the claim.
	Module string `codec:"~~m,omitempty"`
}

// ErrorWithoutEffect is the exception of an attempt with once= that is known to have had no effect.
const ErrorWithoutEffect ErrorKind = "no_effect"

// OnceStatus is what is known about the effect of a key. The values are persisted, and shown to clients.
type OnceStatus string

// The statuses of a key.
const (
	OnceRunning   OnceStatus = "running"
	OnceSucceeded OnceStatus = "succeeded"
	// OnceFailed means that another attempt is safe.
	OnceFailed OnceStatus = "failed"
	// OnceUnknown means that the call was stopped when it may have had its effect.
	OnceUnknown OnceStatus = "unknown"
	// OnceErased means that a user has deleted its run.
	OnceErased OnceStatus = "erased"
	// OnceRefused and OnceUndone mean that the last generation has had no lasting effect, and that the
	// next call is the first of a new one.
	OnceRefused OnceStatus = "refused"
	OnceUndone  OnceStatus = "undone"
	// OnceForgotten is like no record, but keeps a generation after the first.
	OnceForgotten OnceStatus = "forgotten"
	// OnceClosed means that a user has decided that no call may run.
	OnceClosed OnceStatus = "closed"
)

func (*OnceKey) table() Table  { return TableOnceKeys }
func (k *OnceKey) key() string { return join(k.Workspace, k.Key) }

func (k *OnceKey) intern(internString func(*string)) {
	internString(&k.Workspace)
	internString(&k.Target)
	internString(&k.Module)
	internString((*string)(&k.Status))
}

// Owner returns the attempt that has last claimed the key.
func (k *OnceKey) Owner() ExecutionID {
	id, _ := ParseExecutionID(k.Execution)
	return id
}

func (k *OnceKey) ownerKey() (string, bool) {
	if k.Execution == "" {
		return "", false
	}
	owner := k.Owner()
	return executionKey(owner), true // an attempt claims at most one key
}

// Generation returns the number of the current generation, from 1.
func (k *OnceKey) Generation() int { return k.EndedGenerations + 1 }

// IsOpen reports whether the record has only the generation of the next call.
func (k *OnceKey) IsOpen() bool {
	return k.Status == OnceRefused || k.Status == OnceUndone || k.Status == OnceForgotten
}

// UndoableGeneration returns the last generation that may have had an effect, or 0 if there is none.
func (k *OnceKey) UndoableGeneration() int {
	if k.Status == OnceRefused || k.Status == OnceUndone {
		return k.LastUndone
	}
	return k.Generation()
}

// WithoutCall returns a record with a status, and with only the key and the generation of k.
func (k *OnceKey) WithoutCall(status OnceStatus, now int64) *OnceKey {
	return &OnceKey{Workspace: k.Workspace, Key: k.Key, Status: status, UsedAt: now, IdempotencyKey: k.IdempotencyKey,
		EndedGenerations: k.EndedGenerations, LastUndone: k.LastUndone}
}

func (k *OnceKey) eventKey() (string, bool) {
	if k.AwaitedEvent == "" || k.Status != OnceSucceeded {
		return "", false
	}
	return join(k.Workspace, k.AwaitedEvent, k.Key), true
}

// InDoubt reports whether later calls are refused because the outcome is unknown.
func (k *OnceKey) InDoubt() bool {
	return k.Status == OnceUnknown || k.Status == OnceFailed && k.Partial
}

// expiryGroup is equal for keys that always have the same lifetime.
func (k *OnceKey) expiryGroup() string {
	if k.IsUnresolved() {
		return k.Workspace + "\x00u"
	}
	return k.Workspace + "\x00k"
}

func (k *OnceKey) expiryKey() (string, bool) {
	return k.expiryGroup() + be8(k.UsedAt) + k.Key, k.Status != OnceRunning
}

// OnceKey returns the record of a key, or nil if there is none.
func (v *View) OnceKey(workspace, key string) *OnceKey {
	return getRow[*OnceKey](v, TableOnceKeys, "id", join(workspace, key))
}

// OnceKeys walks the keys of a workspace that have a prefix and sort after another key, in order.
func (v *View) OnceKeys(workspace, prefix, after string) iter.Seq[*OnceKey] {
	from := ""
	if after != "" && after >= prefix {
		from = join(workspace, after) + "\x00"
	}
	return walk[*OnceKey](v, TableOnceKeys, "id", join(workspace)+prefix, from)
}

// OnceKeysByRun walks the keys that the steps of a run have claimed.
func (v *View) OnceKeysByRun(run string) iter.Seq[*OnceKey] {
	return walk[*OnceKey](v, TableOnceKeys, "owner", run+"\x00", "")
}

// OnceKeysByStep walks the keys that the attempts of a step have claimed, in the order of the attempts.
func (v *View) OnceKeysByStep(id StepID) iter.Seq[*OnceKey] {
	return walk[*OnceKey](v, TableOnceKeys, "owner", id.Run+"\x00"+be4(id.Number), "")
}

// OnceKeysUndoneBy walks the keys whose UndoneBy is a step.
func (v *View) OnceKeysUndoneBy(id StepID) iter.Seq[*OnceKey] {
	return walk[*OnceKey](v, TableOnceKeys, "undoer", join(id.String()), "")
}

func (k *OnceKey) undoerKey() (string, bool) {
	if k.UndoneBy == "" {
		return "", false
	}
	return join(k.UndoneBy) + k.key(), true
}

// OnceKeysByEvent walks the keys of the workflows that have succeeded, and whose last wait was for an
// event key.
func (v *View) OnceKeysByEvent(workspace, event string) iter.Seq[*OnceKey] {
	return walk[*OnceKey](v, TableOnceKeys, "event", join(workspace, event), "")
}

// OldestOnceKeys walks two keys of each workspace, at most: the oldest one that is unresolved, and the
// oldest other one whose call has ended.
func (v *View) OldestOnceKeys() iter.Seq[*OnceKey] {
	return func(yield func(*OnceKey) bool) {
		for from := ""; ; {
			var oldest *OnceKey
			for oldest = range walk[*OnceKey](v, TableOnceKeys, "expiry", "", from) {
				break
			}
			if oldest == nil || !yield(oldest) {
				return
			}
			from = oldest.expiryGroup() + "\xff"
		}
	}
}

// OnceKeysByAge walks a key from OldestOnceKeys, and then the others of its group, by UsedAt.
func (v *View) OnceKeysByAge(oldest *OnceKey) iter.Seq[*OnceKey] {
	return walk[*OnceKey](v, TableOnceKeys, "expiry", oldest.expiryGroup(), "")
}

// OnceKeyCount returns the number of keys in all workspaces.
func (v *View) OnceKeyCount() int {
	if keys := v.txn.trees[TableOnceKeys.tree("id")]; keys != nil {
		return keys.Len()
	}
	return 0
}
