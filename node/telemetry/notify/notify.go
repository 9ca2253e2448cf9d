// Package notify delivers the notices of alerts: to a webhook, a chat, or by mail.
package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler"
)

// patience is how long one delivery may take.
const patience = 15 * time.Second

// Address is where notices go:
//
//	https://HOST/PATH                                      a POST with the notice as JSON
//	slack+https://..., teams+https://..., discord+https:// a message in the shape of a chat; known addresses need no prefix
//	smtp://USER:PASSWORD@HOST:587/?from=A&to=B,C           a mail; smtps:// begins with TLS
//	workflow:MODULE/NAME                                   a run, with the notice as its argument
//	command:TEXT                                           a run of a shell command, with the notice as its standard input
type Address struct {
	shape string // "json", a name of chats, "mail", "workflow" or "command"
	url   *url.URL
	mail  envelope // of a mail
	// Module and Target of a workflow.
	Module, Target string
	// Command is the shell command of an address command:TEXT.
	Command string
}

const forms = "write https://..., slack+https://..., teams+https://..., discord+https://..., smtp://USER:PASSWORD@HOST/?from=A&to=B, workflow:MODULE/NAME, or command:TEXT"

// Workflow is the address of a workflow, MODULE/NAME.
func Workflow(name string) (a Address, err error) {
	at := strings.LastIndexByte(name, '/')
	if at <= 0 || at == len(name)-1 {
		return a, errors.New("the workflow has no module or no name: write workflow:MODULE/NAME")
	}
	return Address{shape: "workflow", Module: name[:at], Target: name[at+1:]}, nil
}

// Arguments are those of the workflow for a notice, as JSON. A command gets the notice on its standard input.
func (a Address) Arguments(notice []byte) ([][]byte, error) {
	if a.Command == "" {
		return [][]byte{notice}, nil
	}
	var texts [][]byte
	for _, value := range []any{a.Command, map[string]string{}, string(notice)} {
		text, err := json.Marshal(value)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// Parse reads an address. Its errors do not repeat the text, which may hold a password.
func Parse(text string) (a Address, err error) {
	if workflow, found := strings.CutPrefix(text, "workflow:"); found {
		return Workflow(workflow)
	}
	if command, found := strings.CutPrefix(text, "command:"); found {
		if command = strings.TrimSpace(command); command == "" {
			return a, errors.New("the command is empty: write command:/opt/page")
		}
		return Address{shape: "command", Module: "coflux.shell", Target: "run", Command: command}, nil
	}
	a.url, err = url.Parse(text)
	if err != nil || a.url.Hostname() == "" {
		return a, errors.New("this is no address for notices: " + forms)
	}
	switch prefix, scheme, _ := strings.Cut(a.url.Scheme, "+"); {
	case a.url.Scheme == "http" || a.url.Scheme == "https":
		a.shape = shapeOf(a.url)
	case chats[prefix].message != nil && (scheme == "http" || scheme == "https"):
		a.shape, a.url.Scheme = prefix, scheme
	case a.url.Scheme == "smtp" || a.url.Scheme == "smtps":
		a.shape = "mail"
		a.mail, err = envelopeOf(a.url)
		return a, err
	default:
		return a, errors.New("this is no address for notices: " + forms)
	}
	return a, nil
}

// String gives the address without its secrets. The path of a webhook is often one.
func (a Address) String() string {
	switch a.shape {
	case "workflow":
		return "workflow:" + a.Module + "/" + a.Target
	case "command":
		return "command:" + strings.Fields(a.Command)[0]
	case "mail":
		return "mail to " + a.mail.receivers()
	case "json":
		return a.url.Scheme + "://" + a.url.Host
	}
	return a.shape + " at " + a.url.Host
}

// Deliver sends a notice once. A workflow is started by the node itself.
func (a Address) Deliver(ctx context.Context, content []byte) error {
	var notice scheduler.NoticeContent
	if err := json.Unmarshal(content, &notice); err != nil {
		return fmt.Errorf("read the notice: %w", err)
	}
	notice = clean(notice)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if a.shape == "mail" {
		return a.send(ctx, a.mail.message(notice))
	}
	return a.post(ctx, notice)
}

// clean puts the texts of users on one line, without invisible characters.
func clean(n scheduler.NoticeContent) scheduler.NoticeContent {
	n.Events = slices.Clone(n.Events)
	for i := range n.Events {
		n.Events[i].Text = escape.Text(strings.ReplaceAll(n.Events[i].Text, "\n", " "))
	}
	return n
}
