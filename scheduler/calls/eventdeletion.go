package calls

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// MaxEventDeletions is the number of events that one DeleteEvents removes, which bounds the size of
// its log entry.
const MaxEventDeletions = 2000

// DeleteEvents is an external request that removes the pending events with a key. It sets
// DeletionResponse.Deletion, and must be repeated with the same RequestID until that is Done. Events that
// are sent after the first request are kept.
type DeleteEvents struct {
	RequestID      string // a ULID
	Workspace, Key string
	Prefix         bool // match all keys that start with Key
}

// DeletionResponse is the response to DeleteEvents.
type DeletionResponse struct {
	Deletion *core.EventDeletion `codec:"ed,omitempty"`
}

func (r *DeleteEvents) Decide(d *core.Decision) (DeletionResponse, error) {
	recorded, err := d.RecordedResponse(r.RequestID)
	if err != nil {
		return DeletionResponse{}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return DeletionResponse{}, err
	}
	if err := CheckEventKey(r.Key); err != nil {
		return DeletionResponse{}, err
	}
	progress, last := &core.EventDeletion{}, d.EventCounters(r.Workspace).LastEvent
	if recorded != "" {
		if _, err := fmt.Sscan(recorded, &last, &progress.Count, &progress.Done); err != nil {
			return DeletionResponse{}, core.Refuse(core.CodeBadRequest,
				"request ID %s was already used for a different request", r.RequestID)
		}
	}
	if progress.Done {
		return DeletionResponse{Deletion: progress}, nil
	}
	matching := d.EventsByKey(r.Workspace, r.Key)
	if r.Prefix {
		matching = d.EventsByPrefix(r.Workspace, r.Key)
	}
	var events []*state.Event
	for e := range matching {
		if e.Number > last {
			continue
		}
		if events = append(events, e); len(events) == MaxEventDeletions {
			break
		}
	}
	for _, e := range events {
		removeEvent(d, e)
	}
	progress.Count += len(events)
	progress.Done = len(events) < MaxEventDeletions
	d.RecordResponse(r.RequestID, fmt.Sprint(last, progress.Count, progress.Done))
	return DeletionResponse{Deletion: progress}, nil
}
