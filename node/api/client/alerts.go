package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Alerts lists the alerts of a workspace, and the alerts that apply to all workspaces.
func (c *Client) Alerts(ctx context.Context, workspace string) (Document[[]Alert], error) {
	return read[[]Alert](ctx, c, topic("workspaces", workspace, "alerts"), nil)
}

// NewAlert describes an alert.
type NewAlert struct {
	Workspace string // id; "" = all workspaces
	Name      string
	Workflow  string        // module/target; "" = all
	On        []string      // nil = all except disk-forecast and alive
	After     time.Duration // 0 = default
	To        string
	Remind    time.Duration // between reminders of a repeated failure; 0 = send each failure
}

// CreateAlert creates an alert.
func (c *Client) CreateAlert(ctx context.Context, a NewAlert) error {
	req := apitype.CreateAlertRequest{WorkspaceID: a.Workspace, Name: a.Name, Workflow: a.Workflow, On: a.On,
		After: max(a.After, 0).Milliseconds(), To: a.To, RemindMs: a.Remind.Milliseconds()}
	return c.change(ctx, "/api/create_alert", req, nil)
}

// DeleteAlert deletes an alert. workspace is "" for an alert that applies to all workspaces.
func (c *Client) DeleteAlert(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/delete_alert", apitype.DeleteAlertRequest{WorkspaceID: workspace, Name: name}, nil)
}

// MuteAlert drops the events of an alert for a duration. 0 unmutes it.
func (c *Client) MuteAlert(ctx context.Context, workspace, name string, d time.Duration) error {
	return c.change(ctx, "/api/mute_alert", apitype.MuteAlertRequest{WorkspaceID: workspace, Name: name, ForMs: d.Milliseconds()}, nil)
}

// TestAlert sends a test notification and waits up to wait for its delivery.
func (c *Client) TestAlert(ctx context.Context, workspace, name string, wait time.Duration) (out Tested, err error) {
	body := apitype.TestAlertRequest{WorkspaceID: workspace, Name: name, TimeoutMs: wait.Milliseconds()}
	rep, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/test_alert", body: body, timeout: wait + 10*time.Second, idempotent: true, untilDone: true})
	if err != nil {
		return out, err
	}
	if err := json.Unmarshal(rep.body, &out); err != nil {
		return out, fmt.Errorf("decode the reply to test_alert: %w", err)
	}
	return out, nil
}
