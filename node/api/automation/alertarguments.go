package automation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

const (
	// maxHandlerArgumentBytes limits the arguments of one run in a notification.
	maxHandlerArgumentBytes = 256 << 10
	// ArgumentsGracePeriod is how long, in milliseconds, a notification is held back for arguments
	// that cannot be read, for example while a node restarts.
	ArgumentsGracePeriod = 5 * 60_000
)

var errArgumentsTooLarge = fmt.Errorf("the run's arguments exceed %d KiB", maxHandlerArgumentBytes>>10)

// WithRunArguments returns a notification for a handler in a workspace, with the arguments of the
// runs that have failed in that workspace. now is the log time.
func WithRunArguments(ctx context.Context, s *base.Service, v *state.View, workspace string, content []byte, now int64) ([]byte, error) {
	var notification alerts.NotificationContent
	if err := json.Unmarshal(content, &notification); err != nil {
		return nil, fmt.Errorf("decode the notification: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, base.ReplyTimeout)
	defer cancel()
	masker := workspaceMasker(s, v, workspace)
	for i := range notification.Events {
		e := &notification.Events[i]
		if e.Kind != alerts.AlertFailed && e.Kind != alerts.AlertTaskFailed {
			continue
		}
		arguments, err := failedRunArguments(ctx, s, v, workspace, e.Run, masker)
		if err != nil && now-notification.CreatedAt < ArgumentsGracePeriod {
			return nil, fmt.Errorf("read the arguments of run %s: %w", e.Run, err)
		}
		e.Arguments, e.Call = arguments, masker.Text(e.Call)
	}
	return json.Marshal(notification)
}

// workspaceMasker masks the secrets of a workspace. Values from executions are stored masked, but
// those from clients are not.
func workspaceMasker(s *base.Service, v *state.View, workspace string) *mask.Masker {
	var values []string
	for w := range v.Lineage(workspace) {
		for secret := range v.Secrets(w.ID) {
			if value, err := s.Secrets.Open(w.ID, secret.Name, secret.Sealed); err == nil {
				values = append(values, value)
			}
		}
	}
	return mask.New(values...)
}

// failedRunArguments returns the arguments of a run as plain JSON, or nil if it has not run in the
// workspace or was deleted. After an error, it also returns the arguments that it could read.
func failedRunArguments(ctx context.Context, s *base.Service, v *state.View, workspace, run string, masker *mask.Masker) (arguments []json.RawMessage, readErr error) {
	v, err := s.Archive.WithRun(ctx, v, run)
	if err != nil {
		return nil, err
	}
	root, hasRun := state.StepID{Run: run, Number: 1}, false
	for e := range v.Attempts(root) {
		hasRun = hasRun || e.Workspace == workspace
	}
	if !hasRun || v.Step(root) == nil {
		return nil, nil
	}
	remaining := int64(maxHandlerArgumentBytes)
	load := func(key string) (data []byte, err error) {
		content, size, err := s.Blobs.Open(ctx, key)
		if err == nil {
			defer content.Close()
			if size > remaining {
				return nil, errArgumentsTooLarge
			}
			remaining -= size
			data, err = io.ReadAll(content)
		}
		readErr = errors.Join(readErr, err)
		return data, err
	}
	render := func(value *state.Value) (json.RawMessage, error) {
		switch {
		case value.Expired():
			return nil, errors.New("the run's values have expired")
		case max(value.Size, int64(len(value.Data))) > remaining:
			return nil, errArgumentsTooLarge
		}
		remaining -= int64(len(value.Data))
		plain, err := renderJSON(v, value, load)
		if err == nil { // it must remain a valid argument at its depth in the notification
			_, err = bind.FromJSON(fmt.Appendf(nil, "[[[[%s]]]]", plain))
		}
		return masker.JSON(plain), err
	}
	arguments = []json.RawMessage{}
	for _, value := range v.Step(root).Arguments {
		plain, err := render(value.ForDisplay())
		if err != nil {
			plain, _ = json.Marshal(map[string]string{"omitted": err.Error()}) // never fails
		}
		arguments = append(arguments, plain)
	}
	return arguments, readErr
}
