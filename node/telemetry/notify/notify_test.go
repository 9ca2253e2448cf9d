package notify

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/emersion/go-smtp"
	gomail "github.com/wneessen/go-mail"
)

var sampleNotification = alerts.NotificationContent{ID: "A1", Alert: "ops", CreatedAt: 1_700_000_000_000, Count: 3, Events: []alerts.AlertEvent{
	{Kind: alerts.AlertFailed, At: 1_700_000_000_000, Workspace: "default", Workflow: "shop/ship", Run: "R1", Text: "ValueError: \x1b[1mno store",
		Call: "pack(7), step R1:2", Link: "https://example.com/#/run/R1", Output: "[\x1b[31m\x1b[KERROR\x1b[0m] \x1b[2J\ntruncated\x1b[3…"},
	{Kind: alerts.AlertFailed, At: 1_700_000_001_000, Workspace: "default", Workflow: "shop/ship", Run: "R2"},
}}

const sampleMailBody = `== a run of shop/ship failed ==

Error: ValueError: no store
Call: pack(7), step R1:2
Workflow: shop/ship
Workspace: default
Run: R1
Time: 2023-11-14 22:13:20 UTC

https://example.com/#/run/R1

Last output:
    [ERROR] \x1b[2J
    truncated…

== a run of shop/ship failed ==

Workflow: shop/ship
Workspace: default
Run: R2
Time: 2023-11-14 22:13:21 UTC

... and 1 more.

Sent by the alert "ops".`

func deliver(t *testing.T, target string) error {
	t.Helper()
	a, err := Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	content, err := json.Marshal(sampleNotification)
	if err != nil {
		t.Fatal(err)
	}
	return a.Deliver(t.Context(), content)
}

func TestWebhooks(t *testing.T) {
	t.Parallel()
	var body []byte
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ = io.ReadAll(r.Body)
		if r.Header.Get("Idempotency-Key") != "A1" {
			t.Errorf("headers are %v", r.Header)
		}
	}))
	defer receiver.Close()
	for prefix, want := range map[string]string{
		"":         `{"id":"A1","alert":"ops","createdAt":1700000000000,"count":3,`,
		"slack+":   `{"mrkdwn":false,"text":"3 runs failed\n2023-11-14`,
		"discord+": `{"allowed_mentions":{"parse":[]},"content":"**3 runs failed**\n`,
		"teams+":   `{"attachments":[{"content":{"$schema"`,
	} {
		if err := deliver(t, prefix+receiver.URL+"/secret"); err != nil || !strings.HasPrefix(string(body), want) {
			t.Errorf("%q sent %s, %v", prefix, body, err)
		}
	}
}

func TestDeliveryErrorHasReasonButNoSecretURL(t *testing.T) {
	t.Parallel()
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no such channel", http.StatusNotFound)
	}))
	webhookURL := receiver.URL + "/secret"
	if err := deliver(t, webhookURL); err == nil || !strings.Contains(err.Error(), "404 Not Found: no such channel") || strings.Contains(err.Error(), "secret") {
		t.Errorf("the error is %v", err)
	}
	receiver.Close()
	if err := deliver(t, webhookURL); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("the error is %v", err)
	}
}

// mailbox is a mail server that records what it receives.
type mailbox struct {
	mu   sync.Mutex
	to   []string
	data string
}

func (m *mailbox) NewSession(*smtp.Conn) (smtp.Session, error) { return m, nil }
func (m *mailbox) Mail(string, *smtp.MailOptions) error        { return nil }
func (m *mailbox) Reset()                                      {}
func (m *mailbox) Logout() error                               { return nil }
func (m *mailbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.to = append(m.to, to)
	return nil
}

func (m *mailbox) Data(r io.Reader) error {
	data, err := io.ReadAll(r)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.data = string(data)
	return err
}

// serve returns the address of a mail server.
func serve(t *testing.T, box *mailbox, config *tls.Config) string {
	t.Helper()
	server := smtp.NewServer(box)
	server.Domain, server.TLSConfig = "localhost", config
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(ln)
	t.Cleanup(func() { _ = server.Close() })
	return ln.Addr().String()
}

func TestMail(t *testing.T) {
	t.Parallel()
	box := &mailbox{}
	if err := deliver(t, "smtp://"+serve(t, box, nil)+"/?from=coflux@example.com&to=a@example.com,b@example.com"); err != nil {
		t.Fatal(err)
	}
	box.mu.Lock()
	defer box.mu.Unlock()
	m, err := mail.ReadMessage(strings.NewReader(box.data))
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
	if m.Header.Get("Subject") != "[coflux] 3 runs failed (shop/ship, ...)" || m.Header.Get("Message-ID") != "<A1@coflux>" || m.Header.Get("Auto-Submitted") != "auto-generated" || strings.Join(box.to, " ") != "a@example.com b@example.com" ||
		strings.TrimSpace(strings.ReplaceAll(string(body), "\r", "")) != sampleMailBody {
		t.Errorf("to %v: %s", box.to, box.data)
	}
}

func TestMailSubjectNamesTheWorkflows(t *testing.T) {
	t.Parallel()
	for runs, want := range map[string]string{
		"m/a":                         "a run of m/a failed",
		"m/a m/a":                     "2 runs failed (m/a)",
		"m/a m/b m/c m/d":             "4 runs failed (m/a, m/b, m/c, ...)",
		"m/a@nightly":                 "a run of schedule nightly failed (m/a)",
		"coflux.shell/run@backup":     "a run of schedule backup failed",
		"coflux.shell/run@backup m/a": "2 runs failed (backup, m/a)",
	} {
		var n alerts.NotificationContent
		for run := range strings.FieldsSeq(runs) {
			workflow, schedule, _ := strings.Cut(run, "@")
			n.Count, n.Events = n.Count+1, append(n.Events, alerts.AlertEvent{Kind: alerts.AlertFailed, Workflow: workflow, Schedule: schedule})
		}
		if got := mailSubject(n); got != want {
			t.Errorf("the subject is %q, want %q", got, want)
		}
	}
}

func TestDeskMailSubject(t *testing.T) {
	t.Parallel()
	box := &mailbox{}
	server, err := ParseMailServer("smtp://" + serve(t, box, nil) + "/?from=desk@example.com")
	if err != nil {
		t.Fatal(err)
	}
	for workflow, want := range map[string]string{"monthly_report": "Monthly report", "übersicht": "Übersicht", "請求書": "請求書"} {
		content, _ := json.Marshal(alerts.DeskMail{Workflow: workflow, Ending: "is done", To: "ann@example.com"})
		if err := server.SendDeskMail(t.Context(), "N1", 0, content); err != nil {
			t.Fatal(err)
		}
		box.mu.Lock()
		m, err := mail.ReadMessage(strings.NewReader(box.data))
		box.mu.Unlock()
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); got != want+" is done" {
			t.Errorf("the subject for %s is %q", workflow, got)
		}
	}
}

// Debian's Postfix offers TLS with a self-signed certificate. That is accepted for a relay without
// a password, and on the local machine.
func TestCertificates(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // has a self-signed certificate
	defer web.Close()
	box := &mailbox{}
	address := serve(t, box, &tls.Config{Certificates: web.TLS.Certificates})
	if err := deliver(t, "smtp://"+address+"/?from=a@example.com&to=b@example.com"); err != nil || box.data == "" {
		t.Errorf("a local relay received no email: %v", err)
	}
	for server, trusted := range map[string]bool{"smtp://mail.test": true, "smtp://joe:secret@mail.test": false, "smtp://joe:secret@localhost": true} {
		a, err := Parse(server + "/?from=a@example.com&to=b@example.com")
		if err != nil {
			t.Fatal(err)
		}
		c, err := mailClient(a.url)
		if err != nil {
			t.Fatal(err)
		}
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		}
		if err := gomail.WithDialContextFunc(dial)(c); err != nil {
			t.Fatal(err)
		}
		err = c.DialWithContext(t.Context())
		_ = c.Close()
		var certErr *tls.CertificateVerificationError
		if errors.As(err, &certErr) == trusted {
			t.Errorf("%s: %v", server, err)
		}
	}
}

// A server whose URL has no port may listen on either of two ports.
func TestPorts(t *testing.T) {
	t.Parallel()
	_, openPort, err := net.SplitHostPort(serve(t, &mailbox{}, nil))
	if err != nil {
		t.Fatal(err)
	}
	conn, err := dialFirst("127.0.0.1", []string{"0", openPort})(t.Context(), "tcp", "")
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	if _, err := dialFirst("127.0.0.1", []string{"0", "0"})(t.Context(), "tcp", ""); err == nil {
		t.Error("dialing port 0 should fail")
	}
}

func TestParse(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{
		"https://hooks.slack.com/services/T/B/x":                "slack at hooks.slack.com",
		"https://hooks.slack-gov.com/services/T/B/x":            "slack at hooks.slack-gov.com",
		"https://discord.com/api/webhooks/1/x":                  "discord at discord.com",
		"https://ptb.discord.com/api/v10/webhooks/1/x":          "discord at ptb.discord.com",
		"https://canary.discordapp.com/api/webhooks/1/x":        "discord at canary.discordapp.com",
		"https://discord.com/api/webhooks/1/x/slack":            "slack at discord.com",
		"https://discord.com/api/users/1/x":                     "https://discord.com",
		"https://discord.com.example.com/api/webhooks/1/x":      "https://discord.com.example.com",
		"https://x.webhook.office.com/y":                        "teams at x.webhook.office.com",
		"https://X.WebHook.Office.com/y":                        "teams at X.WebHook.Office.com",
		"https://x.usgovtexas.logic.azure.us:443/workflows/y":   "teams at x.usgovtexas.logic.azure.us:443",
		"https://webhook.office.com.example.com/y":              "https://webhook.office.com.example.com",
		"slack+https://chat.internal/hooks/x":                   "slack at chat.internal",
		"http://10.0.0.1:8080/x":                                "http://10.0.0.1:8080",
		"smtps://u:p@mail/?from=a@example.com&to=b@example.com": "mail to b@example.com",
		"workflow:shop.ops/page":                                "workflow:shop.ops/page",
	} {
		if a, err := Parse(target); err != nil || a.String() != want {
			t.Errorf("%s is shown as %q, %v", target, a, err)
		}
	}
	for _, target := range []string{"", "x", "ops@example.com", "ftp://host/x", "slack+ftp://host", "smtp://mail/", "smtp://mail/?from=a@example.com&to=nobody",
		"smtp://mail/?from=a@example.com,b@example.com&to=c@example.com", "smtp://mail:0/?from=a@example.com&to=c@example.com", "smtp://mail/?from=a@example.com&to=c%@example.com", "workflow:x", "https://"} {
		if a, err := Parse(target); err == nil {
			t.Errorf("%q was accepted as %s", target, a)
		}
	}
}

// A + is literal inside a mail address. Elsewhere it is a space, as in form encoding.
func TestRecipients(t *testing.T) {
	t.Parallel()
	for to, want := range map[string]string{
		"ops+alerts@example.com":                                `<ops+alerts@example.com>`,
		"ops%2Balerts@example.com":                              `<ops+alerts@example.com>`,
		"a+b+c%40example.com":                                   `<a+b+c@example.com>`,
		"a@example.com,+b+x@example.com":                        `<a@example.com> <b+x@example.com>`,
		"Joe+Smith+%3Cjoe+x@example.com%3E":                     `"Joe Smith" <joe+x@example.com>`,
		"%22Smith,+Joe%22+<joe@example.com>,C%2B%2B+<c@d.test>": `"Smith, Joe" <joe@example.com> "C++" <c@d.test>`,
	} {
		a, err := Parse("smtp://mail/?from=a@example.com&to=" + to)
		if err != nil {
			t.Errorf("%s: %v", to, err)
			continue
		}
		var got []string
		for _, recipient := range a.mail.to {
			got = append(got, recipient.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s is parsed as %q", to, got)
		}
	}
}

// All jobs of a crontab are schedules of one workflow, so a notification names the schedule. A
// schedule declared in code has the name of its workflow.
func TestNotificationsNameTheSchedule(t *testing.T) {
	t.Parallel()
	job := alerts.AlertEvent{Kind: alerts.AlertFailed, Workflow: "coflux.shell/run", Schedule: "host1.backup", Run: "R1", Text: "exit status 1"}
	missed := alerts.AlertEvent{Kind: alerts.AlertMissed, Workflow: "coflux.shell/run", Schedule: "host1.backup", Text: "schedule host1.backup missed"}
	inCode := alerts.AlertEvent{Kind: alerts.AlertRecovered, Workflow: "shop/ship", Schedule: "shop/ship", Run: "R1"}
	for _, tt := range []struct {
		event       alerts.AlertEvent
		title, line string
	}{
		{job, "a run of schedule host1.backup failed", "failed  coflux.shell/run  schedule host1.backup  R1  exit status 1"},
		{missed, "a run of schedule host1.backup was missed", "missed  coflux.shell/run  schedule host1.backup missed"},
		{inCode, "shop/ship succeeded again", "recovered  shop/ship  R1"},
	} {
		n := alerts.NotificationContent{Count: 1, Events: []alerts.AlertEvent{tt.event}}
		if got := Title(n); got != tt.title {
			t.Errorf("the title is %q, want %q", got, tt.title)
		}
		if got := formatLines(n)[0]; got != "1970-01-01 00:00:00 UTC  "+tt.line {
			t.Errorf("the line is %q, want %q", got, tt.line)
		}
	}
}

func TestTitle(t *testing.T) {
	t.Parallel()
	for want, n := range map[string]alerts.NotificationContent{
		"a run of shop/ship failed":                               {Count: 1, Events: sampleNotification.Events[:1]},
		"node host1 is not responding, 2 runs failed, and 4 more": {Count: 7, Events: append([]alerts.AlertEvent{{Kind: alerts.AlertNode, Node: "host1"}}, sampleNotification.Events...)},
		"node host1 is not responding, 2 runs failed":             {Count: 3, Events: append([]alerts.AlertEvent{{Kind: alerts.AlertNode, Node: "host1"}}, sampleNotification.Events...)},
		"a test": {Count: 1, Events: []alerts.AlertEvent{{Kind: alerts.AlertTest}}},
	} {
		if got := Title(n); got != want {
			t.Errorf("the title is %q, want %q", got, want)
		}
	}
	for kind := range alerts.AlertKinds {
		if titleFormats[kind][0] == "" {
			t.Errorf("no title format for %s", kind)
		}
	}
}

func TestEmptyResponseBodyIsShownWithoutColon(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{"": "500 Internal Server Error", "no\n": "500 Internal Server Error: no"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, body)
		}))
		if err := deliver(t, server.URL); err == nil || err.Error() != server.URL+" returned "+want {
			t.Errorf("the error is %v, want %s", err, want)
		}
		server.Close()
	}
}
