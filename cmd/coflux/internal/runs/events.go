package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const EventsSendHelp = `Sends an event to the run that has waited longest for KEY with coflux.wait_for_event(). If no run
is waiting, the event is kept for 7 days.

  coflux events send paid:7 '{"amount": 5}'
  coflux events send approved:7
  coflux events send report:march - < report.json

VALUE is JSON or plain text, or - to read it from stdin. The default is null. Put "--" before a
value that starts with "-".`

// EventsSendOptions implements 'coflux events send'.
type EventsSendOptions struct{ idempotencyKey string }

func (o *EventsSendOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.idempotencyKey, "idempotency-key", "", "use `TEXT` as the idempotency key: events with the same key and idempotency key are deduplicated for 7 days")
}

func (o *EventsSendOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	value, err := eventValue(a, args[1:])
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	sent, err := c.SendEvent(ctx, workspace, args[0], value, o.idempotencyKey)
	if sent.Warning != "" {
		a.Logf("warning: %s", cli.Printable(sent.Warning))
	}
	switch {
	case err != nil:
		return err
	case sent.Repeated:
		return a.Report(sent, "Not sent again: event %s has the same key and idempotency key.\n", sent.EventID)
	case sent.RunID != "":
		return a.Report(sent, "Sent event %s to run %s. If the run does not consume it, it returns to the queue.\n", sent.EventID, sent.RunID)
	}
	return a.Report(sent, "Queued event %s: no run is waiting for '%s'. It is kept for 7 days.\n", sent.EventID, cli.Printable(args[0]))
}

// eventValue returns the JSON for the optional VALUE argument.
func eventValue(a *cli.App, args []string) (value json.RawMessage, err error) {
	if len(args) == 0 {
		return nil, nil
	}
	text := args[0]
	if text == "-" {
		if text, err = a.ReadStdin(); err != nil {
			return nil, fmt.Errorf("failed to read the value: %w", err)
		}
		text = strings.TrimSuffix(text, "\n")
	}
	if err := decode.RequireUTF8(text); err != nil {
		return nil, err
	}
	if json.Valid([]byte(text)) {
		return json.RawMessage(text), nil
	}
	if strings.IndexAny(strings.TrimSpace(text), `{["`) == 0 {
		return nil, clierr.WithHint(errors.New("the value looks like JSON, but is not valid JSON"), `put names and strings in double quotes, as in '{"amount": 5}'`)
	}
	return json.Marshal(text)
}

// EventsListOptions implements 'coflux events list'.
type EventsListOptions struct{ watch bool }

func (o *EventsListOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.watch, "watch", false, "on a terminal, keep updating the list until Ctrl-C")
}

func (o *EventsListOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	omitted := 0
	err := a.ShowTable(ctx, o.watch, "No unconsumed events, and no run is waiting for one.", func() ([][]string, []byte, error) {
		doc, err := c.Events(ctx, workspace, strings.Join(args, ""))
		omitted = doc.Value.PendingCount + doc.Value.WaitCount - len(doc.Value.Pending) - len(doc.Value.Waits)
		return eventRows(doc.Value), doc.Raw, err
	})
	if omitted > 0 && !a.JSON() {
		a.Logf("%d more are not shown: pass a key to narrow the list", omitted)
	}
	return err
}

func eventRows(events client.Events) [][]string {
	rows := [][]string{{"Key", "Status", "Event or step", "Since", "Until", "Value or target"}}
	for _, w := range events.Waits {
		until := "-"
		if w.Deadline != 0 {
			until = human.FormatTime(w.Deadline)
		}
		rows = append(rows, []string{w.Key, "awaited", w.StepID, human.FormatTime(w.CreatedAt), until, w.Module + "/" + w.Target})
	}
	for _, e := range events.Pending {
		rows = append(rows, []string{e.Key, "unconsumed", e.ID, human.FormatTime(e.SentAt), human.FormatTime(e.ExpiresAt), cmp.Or(e.Preview, "-")})
	}
	return rows
}

// EventsDeleteOptions implements 'coflux events delete'.
type EventsDeleteOptions struct{ key, prefix string }

func (o *EventsDeleteOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.key, "key", "", "remove all unconsumed events with this `KEY`")
	f.StringVar(&o.prefix, "prefix", "", "remove all unconsumed events whose keys start with `TEXT`")
}

func (o *EventsDeleteOptions) Run(ctx context.Context, a *cli.App, ids []string) error {
	key := cmp.Or(o.key, o.prefix)
	if (key == "") == (len(ids) == 0) || o.key != "" && o.prefix != "" {
		return clierr.WithHint(errors.New("specify exactly one of: event IDs, --key or --prefix"), "'coflux events list' shows the IDs and keys")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		return deleteEventsByID(ctx, a, c, workspace, ids)
	}
	remove := c.DeleteEventsByKey
	if o.prefix != "" {
		remove = c.DeleteEventsByPrefix
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	count, err := remove(ctx, workspace, key)
	if err != nil {
		return err
	}
	return a.Report(map[string]int{"count": count}, "Deleted %s.\n", human.Count(count, "event"))
}

func deleteEventsByID(ctx context.Context, a *cli.App, c *client.Client, workspace string, ids []string) error {
	for _, id := range ids {
		deleteCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		err := c.DeleteEvent(deleteCtx, workspace, id)
		cancel()
		if err != nil {
			return err
		}
	}
	return a.Report(map[string][]string{"deleted": ids}, "Deleted %s.\n", human.Count(len(ids), "event"))
}
