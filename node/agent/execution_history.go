package agent

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/migrate"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

const (
	// maxHistory is the maximum number of observations per step. All of them are sent with each
	// attempt.
	maxHistory = 200_000
	// maxBatch is the maximum number of observations per request, so that the request fits in a log
	// entry.
	maxBatch = 1000
)

// history holds the observations that an execution of a durable run replays and records. It is
// guarded by mu, except that the effects queue may read the following fields without the lock
// because it is their only writer: done, resolvedTo, callByRequest, current, previous, attempt and
// attempt.Strict.
type history struct {
	// done holds the records of calls that preceded a checkpoint, by call.
	done map[string]state.Observation
	// resolvedTo maps calls to the executions that they must resolve to.
	resolvedTo map[string]string
	// callByRequest maps the request numbers of this attempt to calls, and callsByExecution maps
	// execution IDs to calls.
	callByRequest    map[int64]string
	callsByExecution map[string][]string
	// current and previous hold the current and the saved previous values of checkpoints. nil means
	// not set.
	current, previous map[string]*state.Value
	size              int   // number of observations across all attempts
	batches           int64 // number of batches sent by this attempt
	observedBefore    int64 // the state.Observation.Request of this attempt's latest observation
	deadlineLost      bool  // as in protocol.CheckpointUpdate
	// attempt decides which calls and operations start. The timers limit how long it holds them.
	attempt                   *replay.Attempt
	callTimer, operationTimer Timer
}

// newHistory returns nil if nothing is recorded.
func newHistory(h *calls.History, checkpoints []query.CheckpointWrite) *history {
	if h == nil {
		return nil
	}
	result := &history{done: map[string]state.Observation{}, resolvedTo: map[string]string{}, callByRequest: map[int64]string{}, callsByExecution: map[string][]string{},
		size: len(h.Observations)}
	result.current, result.previous = map[string]*state.Value{}, map[string]*state.Value{}
	for _, c := range checkpoints {
		result.current[c.Name] = c.Value
	}
	for _, o := range h.Observations {
		switch {
		case o.Kind == state.ObservedDone || o.Kind == state.ObservedSite:
			if existing, ok := result.done[o.Call]; !ok || existing.Key != "" { // a completed iteration stays completed
				result.done[o.Call] = o
			}
		case o.Call != "" && o.Kind != calls.ObservedImport:
			result.resolvedTo[o.Call] = o.Key
		}
	}
	return result
}

// beginAttemptLocked starts to compare the execution with a history.
func (rp *replayer) beginAttemptLocked(h *calls.History) {
	h, record := migrate.History(h)
	rp.history.attempt = replay.New(rp.run, rp.assign.Target, h)
	if len(record) > 0 {
		rp.buffer.saveObservedLocked(record...)
	}
}

// track records the values of checkpoints, and appends the writes that revert some of them.
func (h *history) track(writes []query.CheckpointWrite, update *protocol.CheckpointUpdate) []query.CheckpointWrite {
	if h == nil {
		return writes
	}
	for _, name := range update.Revert {
		writes = append(writes, query.CheckpointWrite{Name: name, Value: h.previous[name]})
	}
	for _, w := range writes {
		if update.SavePrevious || len(update.Revert) > 0 {
			h.previous[w.Name] = h.current[w.Name]
		}
		h.current[w.Name] = w.Value
	}
	return writes
}

// historyForPython returns the part of the history that the process replays, or nil outside a
// durable run.
func (rp *replayer) historyForPython() *protocol.History {
	h := rp.assign.History
	if h == nil {
		return nil
	}
	out := &protocol.History{
		NextID: h.NextID, Strict: h.Strict, NoExemption: h.NoExemption, Suspensions: h.Suspensions,
		Calls:     len(h.Calls) + len(h.ChangedCalls),
		Recurrent: rp.assign.Recurrent, Changed: h.Change != calls.NoChange}
	if h.Journal != nil {
		out.Calls += len(h.Journal.Operations)
	}
	if h.LastCall != nil {
		out.Calls++
	}
	if h.Now != 0 {
		out.LogTimeAtBoot = h.Now - rp.acceptedAt.Milliseconds()
	}
	for _, o := range h.Observations {
		out.HasImportValues = out.HasImportValues || o.Kind == calls.ObservedImport
		if o.Kind == state.ObservedDone && o.Key == "" && o.Checkpoint != "" && !slices.Contains(out.LoopCheckpoints, o.Checkpoint) {
			out.LoopCheckpoints = append(out.LoopCheckpoints, o.Checkpoint)
		}
	}
	list := slices.DeleteFunc(slices.Clone(h.Observations), func(o state.Observation) bool {
		return o.Kind == state.ObservedCall || o.Kind == state.ObservedSite || o.Kind == state.ObservedDone && strings.Contains(o.Call, "#") // named by identify
	})
	if len(list) > 0 {
		out.Observations, _ = json.Marshal(list) // strings and numbers only
	}
	if h.DiscardedFailure != "" {
		rp.warn("In an earlier attempt, " + h.DiscardedFailure + ". This attempt does not replay that failure, so the workflow may take a different branch this time.")
	}
	return out
}

// identify advances the ordinal of a call or prompt past identical ones in completed iterations,
// and returns its Observation.Call. If it is ambiguous whether a checkpoint completed that call,
// identify warns, or fails a strict execution. It is called only from the effects queue.
func (rp *replayer) identify(
	request int64,
	subject, key string,
	ordinal *int,
	iteration protocol.Iteration,
) (call string) {
	h := rp.history
	for ; ; *ordinal++ {
		call = key + "#" + strconv.Itoa(*ordinal)
		record, done := h.done[call]
		if !done {
			break
		}
		if record.Key != "" && record.Key == iteration.Site {
			if record.Kind == state.ObservedDone {
				rp.warnAmbiguous(subject)
			}
			break
		}
	}
	h.callByRequest[request] = call
	if iteration.CompletedBy != "" {
		rp.mu.Lock()
		defer rp.mu.Unlock()
		rp.buffer.saveObservedLocked(state.Observation{Kind: state.ObservedDone, Call: call,
			Checkpoint: iteration.CompletedBy})
	}
	return call
}

func (rp *replayer) warnAmbiguous(subject string) {
	msg := subject + " preceded a checkpoint in an earlier attempt, and the function has reached it again with the same arguments. " +
		"This may be a replay or the next iteration of a loop. If each iteration needs its own call, wrap it in a 'while' loop on the checkpoint, " +
		"or pass the checkpoint's value as an argument."
	if rp.history.attempt.Strict {
		rp.stopper.failStrict(msg + "\n" + acceptAllAdvice(rp.run))
	} else {
		rp.warn(msg + " The earlier result was reused.")
	}
}

// observedLocked decodes Python's observations and identifies the calls that they refer to. It adds
// a warning to the update when the history is full.
func (rp *replayer) observedLocked(update *protocol.CheckpointUpdate) (list []state.Observation, err error) {
	h := rp.history
	if h == nil {
		return nil, nil
	}
	if update.Strict != nil {
		declared := *rp.assign.History
		declared.Strict = *update.Strict
		declared.NoExemption = update.NoExemption
		rp.beginAttemptLocked(&declared) // this precedes the first call
		option := &calls.Observed{Strict: update.Strict, NoExemption: update.NoExemption}
		// An inline call need not wait for this request, because a replay declares the option again.
		rp.outbox.sendUnawaitedLocked(&calls.SaveCheckpoints{Execution: rp.id, Observed: option})
	}
	if h.deadlineLost = h.deadlineLost || update.DeadlineLost; len(update.BlockedOn) > 0 {
		rp.applyLocked(h.attempt.Blocked(update.BlockedOn))
	}
	if update.Ahead != nil {
		h.attempt.LeaveMaps(update.Ahead, update.Sized, update.CalledByThreads)
	}
	var received []state.Observation
	if len(update.Observations) > 0 {
		if err := json.Unmarshal(update.Observations, &received); err != nil {
			return nil, fmt.Errorf("observations: %w", err)
		}
	}
	for _, o := range received {
		h.observedBefore = max(h.observedBefore, o.Request)
		calls := []string{o.Call}
		if o.Kind == state.ObservedDone && o.Call == "" || o.Kind == state.ObservedSite {
			if calls[0], o.Value = h.callByRequest[o.Value], 0; calls[0] == "" || o.Kind == state.ObservedSite && h.done[calls[0]].Kind == o.Kind {
				continue // a prompt with a shared answer, a refused call, or an already recorded site
			}
		} else if related := h.callsByExecution[o.Key]; len(related) > 0 && (o.Kind == state.ObservedFailure || o.Kind == state.ObservedLoser) {
			calls = related
		}
		for _, o.Call = range calls {
			list = append(list, o)
		}
	}
	oldSize := h.size
	for _, o := range list {
		switch o.Kind {
		case state.ObservedSkip:
			h.size--
		case state.ObservedCheckpoint, state.ObservedIteration, state.ObservedGenerator:
		default:
			h.size++
		}
	}
	if oldSize > maxHistory {
		h.size = oldSize
		// Keep sleep records: without one, a sleep that releases its process would never finish.
		return slices.DeleteFunc(list, func(o state.Observation) bool { return o.Kind != state.ObservedSleep && o.Kind != state.ObservedSkip }), nil
	}
	if h.size > maxHistory {
		update.Warnings = append(update.Warnings, fmt.Sprintf("%s has recorded more than %d observations and will not record any more. If it is interrupted after this point, "+
			"it may take a different path or skip a call. Split it into child workflows.", rp.assign.Target, maxHistory))
	}
	return list, nil
}

// batchesLocked splits observations into requests. They take effect only once the last one is
// committed.
func (h *history) batchesLocked(list []state.Observation) (batches []*calls.Observed) {
	for part := range slices.Chunk(list, maxBatch) {
		h.batches++
		batches = append(batches, &calls.Observed{Number: h.batches, List: part, More: true})
	}
	if len(batches) > 0 {
		batches[len(batches)-1].More = false
	}
	return batches
}

// warn logs a warning, and stores it with the execution if the mesh records histories.
func (rp *replayer) warn(msg string) {
	msg = rp.values.scope.Mask().Text(msg)
	rp.log.Log(levelWarning, &msg, nil)
	if rp.history != nil || rp.cleanup.timeoutMS > 0 {
		rp.outbox.sendRequest(&calls.SaveCheckpoints{Execution: rp.id, Observed: &calls.Observed{Warning: msg}}, nil)
	}
}
