// Package notify delivers alert notifications to a webhook, to a chat service or by email.
package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// deliveryTimeout is how long one delivery may take.
const deliveryTimeout = 15 * time.Second

// Address is the destination of notifications:
//
//	https://HOST/PATH                                      a POST with the notification as JSON
//	slack+https://..., teams+https://..., discord+https:// a chat message; known URLs need no prefix
//	smtp://USER:PASSWORD@HOST:587/?from=A&to=B,C           an email; smtps:// uses implicit TLS
//	workflow:MODULE/NAME                                   a run, with the notification as argument
//	command:TEXT                                           a shell command; notification on stdin
type Address struct {
	kind string // "json", a key of chats, "mail", "workflow" or "command"
	url  *url.URL
	mail envelope // set if kind is "mail"
	// Module and Target name the workflow.
	Module, Target string
	// Command is the shell command of a command:TEXT address.
	Command string
}

const addressFormsHint = "use https://..., slack+https://..., teams+https://..., discord+https://..., smtp://USER:PASSWORD@HOST/?from=A&to=B, workflow:MODULE/NAME, or command:TEXT"

// Workflow returns the Address of the workflow MODULE/NAME.
func Workflow(name string) (a Address, err error) {
	slash := strings.LastIndexByte(name, '/')
	if slash <= 0 || slash == len(name)-1 {
		return a, errors.New("the workflow's module or name is missing: use workflow:MODULE/NAME")
	}
	return Address{kind: "workflow", Module: name[:slash], Target: name[slash+1:]}, nil
}

// IsWorkflow reports whether the address has the form workflow:MODULE/NAME.
func (a Address) IsWorkflow() bool { return a.kind == "workflow" }

// Arguments returns the workflow's JSON-encoded arguments for a notification. A command gets the
// notification on its standard input.
func (a Address) Arguments(notification []byte) ([][]byte, error) {
	if a.Command == "" {
		return [][]byte{notification}, nil
	}
	var args [][]byte
	for _, value := range []any{a.Command, map[string]string{}, string(notification)} {
		encoded, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		args = append(args, encoded)
	}
	return args, nil
}

// Parse parses an address. Its errors do not include the input, which may contain a password.
func Parse(text string) (a Address, err error) {
	if workflow, found := strings.CutPrefix(text, "workflow:"); found {
		return Workflow(workflow)
	}
	if command, found := strings.CutPrefix(text, "command:"); found {
		if command = strings.TrimSpace(command); command == "" {
			return a, errors.New("the command is empty: use the form command:/opt/page")
		}
		return Address{kind: "command", Module: "coflux.shell", Target: "run", Command: command}, nil
	}
	a.url, err = url.Parse(text)
	if err != nil || a.url.Hostname() == "" {
		return a, errors.New("not a valid notification address: " + addressFormsHint)
	}
	switch prefix, scheme, _ := strings.Cut(a.url.Scheme, "+"); {
	case a.url.Scheme == "http" || a.url.Scheme == "https":
		a.kind = detectFormat(a.url)
	case chats[prefix].message != nil && (scheme == "http" || scheme == "https"):
		a.kind, a.url.Scheme = prefix, scheme
	case a.url.Scheme == "smtp" || a.url.Scheme == "smtps":
		a.kind = "mail"
		a.mail, err = parseEnvelope(a.url)
		return a, err
	default:
		return a, errors.New("not a valid notification address: " + addressFormsHint)
	}
	return a, nil
}

// String returns the address without its secrets. The path of a webhook URL is often a secret.
func (a Address) String() string {
	switch a.kind {
	case "workflow":
		return "workflow:" + a.Module + "/" + a.Target
	case "command":
		return "command:" + strings.Fields(a.Command)[0]
	case "mail":
		return "mail to " + a.mail.recipients()
	case "json":
		return a.url.Scheme + "://" + a.url.Host
	}
	return a.kind + " at " + a.url.Host
}

// Deliver makes one attempt to send a notification. Workflows are started by the node itself
// instead.
func (a Address) Deliver(ctx context.Context, content []byte) error {
	var notification alerts.NotificationContent
	if err := json.Unmarshal(content, &notification); err != nil {
		return fmt.Errorf("decode the notification: %w", err)
	}
	if a.kind != "json" {
		stripColors(notification.Events)
	}
	notification = sanitize(notification)
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	if a.kind == "mail" {
		return a.send(ctx, a.mail.message(notification))
	}
	return a.post(ctx, notification)
}

// colorCodes matches a color code, the "erase line" code that GCC and grep add to it, and the start
// of a code at the end of a truncated line.
var colorCodes = regexp.MustCompile(`\x1b(?:\[[0-9;:]*[mK]|\[?[0-9;:]*(…))`)

// stripColors removes the color codes from events, in place.
func stripColors(events []alerts.AlertEvent) {
	for i, e := range events {
		events[i].Text, events[i].Output = colorCodes.ReplaceAllString(e.Text, "$1"), colorCodes.ReplaceAllString(e.Output, "$1")
	}
}

// sanitize puts each user-supplied string on one line, and escapes invisible characters.
func sanitize(n alerts.NotificationContent) alerts.NotificationContent {
	n.Events = slices.Clone(n.Events)
	for i := range n.Events {
		n.Events[i].Text = escape.Text(strings.ReplaceAll(n.Events[i].Text, "\n", " "))
	}
	return n
}
