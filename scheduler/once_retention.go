package scheduler

import (
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// OnceKeyLifetime is how long a key is kept after its call has ended, in milliseconds. It covers a
// yearly job that is a month late.
const OnceKeyLifetime = 400 * dayMillis

// onceKeysPerDecision is how many keys one decision erases or expires.
const onceKeysPerDecision = 200

// ForgetOnce is an external request that deletes the record of a key, so that the next call runs.
type ForgetOnce struct {
	// RequestID is a ULID. A duplicate request with the same ID does nothing.
	RequestID, Workspace, Key string
}

func (r *ForgetOnce) decide(d *decision) (Response, error) {
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		return Response{}, err
	}
	k := d.OnceKey(r.Workspace, r.Key)
	if k == nil {
		return Response{}, OnceKeyNotFound(r.Key)
	}
	if k.Status == state.OnceRunning {
		return Response{}, &Error{Code: CodeBadRequest, Message: "the key " + strconv.Quote(r.Key) + " is in use by step " + k.Owner().StepID().String(),
			Hint: "wait for it, or run 'coflux runs cancel " + k.Owner().StepID().String() + "'"}
	}
	d.Delete(k)
	d.recordResponse(r.RequestID, "forgotten")
	return Response{}, nil
}

// OnceKeyNotFound returns the error for a key without a record.
func OnceKeyNotFound(key string) *Error {
	return &Error{Code: CodeNotFound, Message: "the key " + strconv.Quote(key) + " does not exist in this workspace", Hint: "'coflux once list' shows the keys"}
}

// EraseOnce removes everything but the key and the hash of the arguments from some of the keys that a
// deleted run has claimed. The leader repeats it until none is left.
type EraseOnce struct{ Run string }

func (r *EraseOnce) decide(d *decision) (Response, error) {
	erased := 0
	for k := range d.OnceKeysByRun(r.Run) {
		d.Put(&state.OnceKey{Workspace: k.Workspace, Key: k.Key, Arguments: k.Arguments, Status: state.OnceErased, UsedAt: k.UsedAt})
		if erased++; erased == onceKeysPerDecision {
			break
		}
	}
	return Response{}, nil
}

func nextOnceKeyExpiry(v *state.View) int64 {
	for k := range v.OldestOnceKeys() {
		return k.UsedAt + OnceKeyLifetime
	}
	return 0
}

// expireOnceKeys deletes some of the keys whose lifetime has ended.
func (d *decision) expireOnceKeys() {
	n := 0
	for k := range d.OldestOnceKeys() {
		if k.UsedAt+OnceKeyLifetime > d.now || n == onceKeysPerDecision {
			break
		}
		d.Delete(k)
		n++
	}
}
