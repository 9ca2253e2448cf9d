package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Aliases for the API document types of events.
type (
	Events    = apitype.Events
	SentEvent = apitype.SentEvent
)

// SendEvent sends an event with a JSON value. It retries like Submit, and the event is recorded
// only once. Further calls with the same key and a non-empty idempotencyKey are deduplicated for 7
// days.
func (c *Client) SendEvent(ctx context.Context, workspace, key string, value json.RawMessage, idempotencyKey string) (sent SentEvent, err error) {
	err = c.change(ctx, "/api/send_event", apitype.SendEventRequest{WorkspaceID: workspace, Key: key, Value: value, IdempotencyKey: idempotencyKey}, &sent)
	return sent, err
}

// Events lists the unconsumed events and the open waits of a workspace. If key is not empty, they
// are filtered by that key.
func (c *Client) Events(ctx context.Context, workspace, key string) (Document[Events], error) {
	return read[Events](ctx, c, topic("workspaces", workspace, "events"), apitype.EventsQuery{Key: key})
}

// DeleteEvent removes an unconsumed event.
func (c *Client) DeleteEvent(ctx context.Context, workspace, id string) error {
	return c.change(ctx, "/api/delete_event", apitype.DeleteEventRequest{WorkspaceID: workspace, EventID: id}, nil)
}

// DeleteEventsByKey removes the unconsumed events with a key, and returns their number.
func (c *Client) DeleteEventsByKey(ctx context.Context, workspace, key string) (int, error) {
	return c.deleteEvents(ctx, apitype.DeleteEventsRequest{WorkspaceID: workspace, Key: key})
}

// DeleteEventsByPrefix removes the unconsumed events whose keys start with a non-empty prefix, and
// returns their number.
func (c *Client) DeleteEventsByPrefix(ctx context.Context, workspace, prefix string) (int, error) {
	return c.deleteEvents(ctx, apitype.DeleteEventsRequest{WorkspaceID: workspace, Key: prefix, Prefix: true})
}

func (c *Client) deleteEvents(ctx context.Context, req apitype.DeleteEventsRequest) (int, error) {
	var deleted apitype.DeletedEvents
	err := c.change(ctx, "/api/delete_events", req, &deleted)
	return deleted.Count, err
}
