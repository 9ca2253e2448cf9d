package notify

import (
	"bytes"
	"net/mail"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// headers lists all headers of an email.
var headers = []string{"Auto-Submitted", "Content-Transfer-Encoding", "Content-Type", "Date", "From", "Message-Id", "Mime-Version", "Subject", "To",
	"User-Agent", "X-Auto-Response-Suppress", "X-Mailer"}

// FuzzParse checks that an accepted URL can be displayed, and that an email to it reaches exactly
// the recipients that it names.
func FuzzParse(f *testing.F) {
	f.Add("smtp://joe:secret@mail.example.com:587/?from=a@example.com&to=ops+alerts@example.com,Joe+Smith+%3Cb@example.com%3E")
	f.Add("smtps://[::1]/?from=%22x%0d%0aBcc:+y%22+<a@example.com>&to=b@example.com")
	f.Add("smtp://h/?from=a@[127.0.0.1]&to==?utf-8?q?=0d=0a?=<ü@example.com>")
	f.Add("https://discord.com/api/v10/webhooks/1/secret")
	f.Add("slack+https://joe:secret@chat.example.com/hooks/secret")
	f.Add("command: /opt/page secret")
	f.Add("workflow:shop.ops/page")
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		if a.String() == "" {
			t.Errorf("%q is displayed as an empty string", text)
		}
		if a.kind == "mail" {
			checkMail(t, a.mail)
		}
	})
}

func checkMail(t *testing.T, e envelope) {
	t.Helper()
	var written bytes.Buffer
	if _, err := e.message(sampleNotification).WriteTo(&written); err != nil {
		t.Fatalf("cannot write an email from %v to %v: %v", e.from, e.to, err)
	}
	m, err := mail.ReadMessage(&written)
	if err != nil {
		t.Fatal(err)
	}
	for name := range m.Header {
		if !slices.Contains(headers, name) {
			t.Errorf("the email has the header %s: %q", name, m.Header[name])
		}
	}
	to, err := m.Header.AddressList("To")
	if err != nil || len(to) != len(e.to) {
		t.Fatalf("%q is parsed as %v, %v", m.Header["To"], to, err)
	}
	for i := range to {
		if to[i].Address != e.to[i].Address {
			t.Errorf("%s became %s", e.to[i], to[i])
		}
	}
}

// FuzzMessages checks that for any user text, each chat service gets a valid message without
// injected commands.
func FuzzMessages(f *testing.F) {
	f.Add(injectionPayload, "shop/ship")
	f.Add("@@all @", "a```b/@here")
	f.Add("&lt;!channel&gt; \xff ````` `", "x/y")
	f.Fuzz(func(t *testing.T, text, workflow string) {
		if runes := []rune(text); len(runes) > 300 {
			text = string(runes[:300]) // as the scheduler truncates them
		}
		if runes := []rune(workflow); len(runes) > 200 {
			workflow = string(runes[:200])
		}
		n := alerts.NotificationContent{Count: 9}
		for range 9 {
			n.Events = append(n.Events, alerts.AlertEvent{Kind: alerts.AlertFailed, Workflow: workflow, Text: text})
		}
		slack, _ := renderMessage(t, "slack", n)["text"].(string)
		if strings.ContainsAny(slack, "<>") || strings.Contains(slack, " @a") {
			t.Errorf("Slack got %q", slack)
		}
		discord, _ := renderMessage(t, "discord", n)["content"].(string)
		if _, block, _ := strings.Cut(discord, "**\n```\n"); strings.Count(block, "```") != 1 || !strings.HasSuffix(block, "\n```") || utf8.RuneCountInString(discord) > 2000 {
			t.Errorf("Discord got %q", discord)
		}
	})
}
