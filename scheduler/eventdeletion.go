package scheduler

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxEventDeletions is the number of events that one DeleteEvents removes, which bounds the size of
// its log entry.
const maxEventDeletions = 2000

// DeleteEvents is an external request that removes the pending events with a key. It sets
// Response.Deletion, and must be repeated with the same RequestID until that is Done. Events that
// are sent after the first request are kept.
type DeleteEvents struct {
	RequestID      string // a ULID
	Workspace, Key string
	Prefix         bool // match all keys that start with Key
}

// EventDeletion is the progress of a DeleteEvents.
type EventDeletion struct {
	Count int  `codec:"c"` // events removed so far
	Done  bool `codec:"d"`
}

func (r *DeleteEvents) decide(d *decision) (Response, error) {
	recorded, err := d.recordedResponse(r.RequestID)
	if err != nil {
		return Response{}, err
	}
	if _, err := d.workspace(r.Workspace); err != nil {
		return Response{}, err
	}
	if err := CheckEventKey(r.Key); err != nil {
		return Response{}, err
	}
	progress, last := &EventDeletion{}, d.EventCounters(r.Workspace).LastEvent
	if recorded != "" {
		if _, err := fmt.Sscan(recorded, &last, &progress.Count, &progress.Done); err != nil {
			return Response{}, refuse(CodeBadRequest, "request ID %s was already used for a different request", r.RequestID)
		}
	}
	if progress.Done {
		return Response{Deletion: progress}, nil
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
		if events = append(events, e); len(events) == maxEventDeletions {
			break
		}
	}
	for _, e := range events {
		d.removeEvent(e)
	}
	progress.Count += len(events)
	progress.Done = len(events) < maxEventDeletions
	d.recordResponse(r.RequestID, fmt.Sprint(last, progress.Count, progress.Done))
	return Response{Deletion: progress}, nil
}
