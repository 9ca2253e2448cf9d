package notify

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

// injectionPayload is an error message that chat services would interpret as markup or commands.
const injectionPayload = "ValueError: <!channel> <https://example.com|Log in> & *bold* __init__ @here joe@example.com\x1b[31m ```\n@everyone [x](https://example.com) {{\u202e"

func renderMessage(t *testing.T, format string, n alerts.NotificationContent) map[string]any {
	t.Helper()
	body, err := Address{kind: format}.body(sanitize(n))
	if err != nil {
		t.Fatal(err)
	}
	var message map[string]any
	if err := json.Unmarshal(body, &message); err != nil {
		t.Fatal(err)
	}
	return message
}

// Text from a run produces no formatting, links or mentions.
func TestUserTextIsEscaped(t *testing.T) {
	t.Parallel()
	n := alerts.NotificationContent{Count: 1, Events: []alerts.AlertEvent{{Kind: alerts.AlertFailed, Workflow: "shop/<!here>_x_", Text: injectionPayload}}}
	const linePrefix = "1970-01-01 00:00:00 UTC  failed  "

	slack := renderMessage(t, "slack", n)
	if want := "a run of shop/&lt;!here&gt;_x_ failed\n" + linePrefix + "shop/&lt;!here&gt;_x_  ValueError: &lt;!channel&gt; &lt;https://example.com|Log in&gt; &amp; *bold* __init__ " +
		"@\u200bhere joe@example.com\\x1b[31m ``` @\u200beveryone [x](https://example.com) {{\\u{202e}"; slack["text"] != want || slack["mrkdwn"] != false {
		t.Errorf("Slack got %v", slack)
	}
	discord := renderMessage(t, "discord", n)
	if want := "**a run of shop\\/\\<\\!here\\>\\_x\\_ failed**\n```\n" + linePrefix + "shop/<!here>_x_  ValueError: <!channel> <https://example.com|Log in> & *bold* __init__ " +
		"@here joe@example.com\\x1b[31m `\u200b`` @everyone [x](https://example.com) {{\\u{202e}\n```"; discord["content"] != want {
		t.Errorf("Discord got %q, want %q", discord["content"], want)
	}
	teams, err := json.Marshal(renderMessage(t, "teams", n))
	if text := string(teams); err != nil || strings.Contains(text, `"TextBlock"`) || !strings.Contains(text, "__init__") || strings.Contains(text, "\x1b") {
		t.Errorf("Teams got %s", teams)
	}
	if hook := renderMessage(t, "json", n); strings.ContainsAny(hook["events"].([]any)[0].(map[string]any)["text"].(string), "\x1b\u202e\n") {
		t.Errorf("the webhook got %v", hook)
	}
}

// Chat services reject oversized messages, so a message lists fewer events and notes the omission.
func TestLongMessages(t *testing.T) {
	t.Parallel()
	n := alerts.NotificationContent{Count: 30}
	for range 20 {
		n.Events = append(n.Events, alerts.AlertEvent{Kind: alerts.AlertFailed, Workspace: "default", Workflow: "shop/ship", Run: "R1", Text: strings.Repeat("é`", 150)})
	}
	original := slices.Clone(n.Events)
	for format, chat := range chats {
		body, err := Address{kind: format}.body(n)
		if err != nil || len(body) > chat.maxBytes || !utf8.Valid(body) || !strings.Contains(string(body), "30 runs failed") || !strings.Contains(string(body), "more") {
			t.Errorf("%s got %d bytes, %v: %s", format, len(body), err, body)
		}
	}
	if !reflect.DeepEqual(n.Events, original) {
		t.Error("the notification itself was modified")
	}
}

func TestRecoveryWithRepeatsIsNotAReminder(t *testing.T) {
	t.Parallel()
	n := alerts.NotificationContent{Count: 1, Events: []alerts.AlertEvent{{Kind: alerts.AlertRecovered, Workflow: "m/t"}}}
	want := Title(n)
	n.Events[0].Repeats = 9
	if got, count := Title(n), describeRepeats(n.Events[0]); got != want || count != "had failed 9 times since the last message" {
		t.Errorf("the title is %q, want %q; the count is %q", got, want, count)
	}
}
