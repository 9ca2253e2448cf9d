package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// client does not follow redirects, so that a notification goes only to the alert's URL.
var client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

func (a Address) post(ctx context.Context, n alerts.NotificationContent) error {
	body, err := a.body(n)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, a.url.String(), bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "coflux")
	r.Header.Set("Idempotency-Key", n.ID)
	res, err := client.Do(r)
	if err != nil {
		var urlErr *url.Error // its message contains the whole URL
		if errors.As(err, &urlErr) {
			err = urlErr.Err
		}
		return fmt.Errorf("%s did not respond: %w", a, err)
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 200))
		return fmt.Errorf("%s returned %s", a, strings.TrimSuffix(res.Status+": "+strings.TrimSpace(string(text)), ": "))
	}
	return nil
}

// body returns the notification in the receiver's format. Chat services refuse large messages, so
// trailing events may be omitted, in which case the message includes the number omitted.
func (a Address) body(n alerts.NotificationContent) ([]byte, error) {
	chat, known := chats[a.kind]
	if !known {
		return json.Marshal(n)
	}
	title := Title(n)
	for {
		body, err := json.Marshal(chat.message(title, formatLines(n)))
		if err != nil || len(body) <= chat.maxBytes || len(n.Events) <= 1 {
			return body, err
		}
		n.Events = n.Events[:len(n.Events)-1]
	}
}
