package notify

import (
	"net/url"
	"regexp"
	"strings"
)

// chatService is a chat service that accepts messages over HTTP.
type chatService struct {
	// message builds a message with a title and lines below it. User-supplied text cannot format it
	// or mention people.
	message func(title string, lines []string) any
	// maxBytes is the maximum size of a message as JSON.
	maxBytes int
}

var chats = map[string]chatService{"slack": {slack, 39_000}, "discord": {discord, 1900}, "teams": {teams, 25_000}}

// hosts maps the hosts of webhook URLs to their chat services. A name that begins with a dot
// matches all its subdomains. Teams uses the hosts of Power Automate, which differ by cloud.
var hosts = map[string]string{
	"hooks.slack.com": "slack", "hooks.slack-gov.com": "slack",
	".webhook.office.com": "teams", ".webhook.office365.us": "teams",
	".logic.azure.com": "teams", ".logic.azure.us": "teams", ".logic.azure.cn": "teams",
	".api.powerplatform.com": "teams", ".api.gov.powerplatform.microsoft.us": "teams", ".api.high.powerplatform.microsoft.us": "teams",
	".api.appsplatform.us": "teams", ".api.powerplatform.partner.microsoftonline.cn": "teams",
}

// discordHook matches the path of a Discord webhook URL, with or without an API version. Discord
// also accepts Slack messages there.
var (
	discordHost = regexp.MustCompile(`^((ptb|canary)\.)?discord(app)?\.com$`)
	discordHook = regexp.MustCompile(`^/api/(v\d+/)?webhooks/[^/]+/[^/]+(/slack)?/?$`)
)

// detectFormat returns the message format for a chat service's webhook URL. For any other URL it
// returns "json", which sends the notification unchanged.
func detectFormat(u *url.URL) string {
	host := strings.ToLower(u.Hostname())
	if match := discordHook.FindStringSubmatch(u.Path); match != nil && discordHost.MatchString(host) {
		if match[2] != "" {
			return "slack"
		}
		return "discord"
	}
	for pattern, format := range hosts {
		if host == pattern || pattern[0] == '.' && strings.HasSuffix(host, pattern) {
			return format
		}
	}
	return "json"
}

// slackText escapes the characters that start commands and links.
// https://api.slack.com/docs/message-formatting
var slackText = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// mention matches @-mentions in Mattermost, which accepts Slack messages but has no option to
// ignore mentions. https://developers.mattermost.com/integrate/slash-commands/slack/
var mention = regexp.MustCompile(`(^|[^\pL\pN])@([\pL\pN_])`)

func slack(title string, lines []string) any {
	text := mention.ReplaceAllString(title+"\n"+strings.Join(lines, "\n"), "$1@\u200b$2")
	return map[string]any{"text": slackText.Replace(text), "mrkdwn": false}
}

// discordMarkup matches characters that may format text. A preceding backslash escapes them.
var discordMarkup = regexp.MustCompile(`[^\pL\pN\s]`)

// discord puts the lines in a code block, in which only the closing fence is special.
func discord(title string, lines []string) any {
	text := strings.ReplaceAll(strings.Join(lines, "\n"), "``", "`\u200b`")
	return map[string]any{"content": "**" + discordMarkup.ReplaceAllString(title, `\$0`) + "**\n```\n" + text + "\n```",
		"allowed_mentions": map[string]any{"parse": []string{}}}
}

// teams uses one element per line, of a type whose text is not parsed as Markdown. The elements are
// from version 1.2, so mobile clients support them too.
// https://learn.microsoft.com/en-us/adaptive-cards/schema-explorer/text-run
func teams(title string, lines []string) any {
	line := func(text, weight, spacing string) any {
		return map[string]any{"type": "RichTextBlock", "spacing": spacing, "inlines": []any{map[string]any{"type": "TextRun", "text": text, "weight": weight}}}
	}
	body := []any{line(title, "bolder", "none")}
	for _, text := range lines {
		body = append(body, line(text, "default", "small"))
	}
	return map[string]any{"type": "message", "attachments": []any{map[string]any{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content":     map[string]any{"type": "AdaptiveCard", "version": "1.2", "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "body": body},
	}}}
}
