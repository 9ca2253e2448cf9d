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

	"github.com/coflux-mesh/coflux/scheduler"
)

// DeskSecret is the secret of a workspace that names the mail server of the desk.
const DeskSecret = "DESK_MAIL"

// MailServer reads smtp://USER:PASSWORD@HOST/?from=A, which names no receivers. Its errors do not repeat the text.
func MailServer(text string) (a Address, err error) {
	a.shape = "mail"
	if a.url, err = url.Parse(strings.TrimSpace(text)); err != nil || a.url.Hostname() == "" || a.url.Scheme != "smtp" && a.url.Scheme != "smtps" {
		return a, errors.New("this is no address of a mail server: write smtp://USER:PASSWORD@HOST/?from=SENDER")
	}
	from, err := people(a.url, "from")
	if err != nil || len(from) != 1 {
		return a, errors.New("the address of the mail server has to name one sender: add ?from=SENDER")
	}
	a.mail.from = from[0]
	if _, err := mailClient(a.url); err != nil {
		return a, fmt.Errorf("the mail server cannot be used: %w", err)
	}
	return a, nil
}

// TellDesk sends a notice of the desk through a mail server. The mail has no text of the person who asked for it, and nothing of the result.
func (a Address) TellDesk(ctx context.Context, id string, createdAt int64, content []byte) error {
	var told scheduler.DeskMail
	if err := json.Unmarshal(content, &told); err != nil {
		return fmt.Errorf("read the notice: %w", err)
	}
	name := strings.TrimSpace(strings.NewReplacer("_", " ", "-", " ").Replace(told.Workflow))
	_, first := utf8.DecodeRuneInString(name)
	subject := strings.ToTitle(name[:first]) + name[first:] + " " + told.Ending
	body := subject + ".\n\n"
	if told.Link != "" {
		where := ""
		if strings.Contains(told.Link, "link=") { // its holder has no login
			where = ", in the browser in which you started it"
		}
		body += "See what came of it" + where + ":\n" + told.Link + "\n\n"
	}
	a.mail.to = []*mail.Address{{Address: told.To}}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return a.send(ctx, a.mail.written(id, createdAt, subject, body+"You get this mail because somebody chose \"Tell me when it is done\" and gave this address.\n"))
}
