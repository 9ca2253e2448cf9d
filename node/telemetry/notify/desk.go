package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// DeskSecret is the workspace secret that holds the URL of the desk's mail server.
const DeskSecret = "DESK_MAIL"

// ParseMailServer parses smtp://USER:PASSWORD@HOST/?from=A, which has no recipients. Its errors do
// not include the URL, which may contain a password.
func ParseMailServer(text string) (a Address, err error) {
	a.kind = "mail"
	if a.url, err = url.Parse(strings.TrimSpace(text)); err != nil || a.url.Hostname() == "" || a.url.Scheme != "smtp" && a.url.Scheme != "smtps" {
		return a, errors.New("not a valid mail server URL: use smtp://USER:PASSWORD@HOST/?from=SENDER")
	}
	from, err := parseAddressField(a.url, "from")
	if err != nil || len(from) != 1 {
		return a, errors.New("the mail server URL must specify exactly one sender: add ?from=SENDER")
	}
	a.mail.from = from[0]
	if _, err := mailClient(a.url); err != nil {
		return a, fmt.Errorf("cannot use the mail server: %w", err)
	}
	return a, nil
}

// SendDeskMail sends a desk notification through a mail server. The email contains no text from the
// user who requested it, and nothing from the result.
func (a Address) SendDeskMail(ctx context.Context, id string, createdAt int64, content []byte) error {
	var deskMail alerts.DeskMail
	if err := json.Unmarshal(content, &deskMail); err != nil {
		return fmt.Errorf("decode the notification: %w", err)
	}
	name := strings.TrimSpace(strings.NewReplacer("_", " ", "-", " ").Replace(deskMail.Workflow))
	_, firstLen := utf8.DecodeRuneInString(name)
	subject := strings.ToTitle(name[:firstLen]) + name[firstLen:] + " " + deskMail.Ending
	body := subject + ".\n\n"
	if deskMail.Link != "" {
		browserHint := ""
		if strings.Contains(deskMail.Link, "link=") { // the recipient has no account
			browserHint = ", in the browser where you started it"
		}
		body += "See the result" + browserHint + ":\n" + deskMail.Link + "\n\n"
	}
	a.mail.to = []*mail.Address{{Address: deskMail.To}}
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	return a.send(ctx, a.mail.compose(id, createdAt, subject, body+"You received this email because someone chose \"Notify me when it is done\" and entered this address.\n"))
}
