package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// streamPollTimeout is how long a node waits for the next item before it returns an empty page.
const streamPollTimeout = 30 * time.Second

// resultStream returns the stream ID if the result is a stream, and "" otherwise.
func resultStream(r *client.Result) string {
	var value struct{ Type, ID string }
	if r.Value == nil || json.Unmarshal(r.Value.Data, &value) != nil || value.Type != "stream" {
		return ""
	}
	return value.ID
}

// unfinishedStream returns the stream of a durable generator whose failure the latest attempt
// records, or "". Such an attempt has no node, and the creation time of the writer.
func unfinishedStream(root *client.Step) string {
	attempt, x := root.Latest()
	if x.AssignedAt != nil || x.Result == nil || x.Result.Type != client.ResultError {
		return ""
	}
	if writer := root.Executions[strconv.Itoa(attempt-1)]; writer != nil && writer.Result != nil && writer.CreatedAt == x.CreatedAt {
		return resultStream(writer.Result)
	}
	return ""
}

// printStream prints the items of a stream as they arrive, one line of JSON each.
func printStream(ctx context.Context, a *cli.App, c *client.Client, workspace, stream string) error {
	for next, warned := int64(0), false; ; {
		page, err := c.ReadStream(ctx, workspace, stream, next, streamPollTimeout)
		if err != nil {
			return err
		}
		for _, item := range page.Items {
			if item.Value != nil && item.Value.Masked && !warned {
				warned = true
				a.Logf("warning: the stream has *** in place of a secret. Only tasks receive the real items")
			}
			text, err := human.ValueJSON(ctx, c, item.Value)
			if err != nil {
				return err
			}
			var line bytes.Buffer
			if json.Compact(&line, []byte(text)) != nil {
				line.WriteString(text)
			}
			if _, err := fmt.Fprintln(a.Stdout, line.String()); err != nil {
				return err
			}
		}
		next = page.Next
		switch end := page.Ended; {
		case end == nil:
		case end.Reason == "complete":
			return nil
		case end.Reason == "errored" && end.Error != nil:
			fmt.Fprintln(a.Stderr, cli.Printable(end.Error.Traceback()))
			return cli.ErrQuiet
		case end.Error != nil:
			return clierr.Failed(fmt.Errorf("the stream ended after %d items (%s): %s", next, end.Reason, end.Error.Message))
		default:
			return clierr.Failed(fmt.Errorf("the stream ended after %d items: %s", next, end.Reason))
		}
	}
}
