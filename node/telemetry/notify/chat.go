package notify

import (
	"net/url"
	"regexp"
	"strings"
)

// chat is a kind of chat that takes messages by HTTP.
type chat struct {
	// message makes a message with a title and lines below it. The texts of users cannot format it or mention people.
	message func(title string, lines []string) any
	// most is how large a message may be, in bytes of JSON.
	most int
}

var chats = map[string]chat{"slack": {slack, 39_000}, "discord": {discord, 1900}, "teams": {teams, 25_000}}

// hosts are the hosts in the addresses that chats give out. A name that begins with a dot stands for all below it. Teams has the hosts of Power
// Automate, which differ by cloud.
var hosts = map[string]string{
	"hooks.slack.com": "slack", "hooks.slack-gov.com": "slack",
	".webhook.office.com": "teams", ".webhook.office365.us": "teams",
	".logic.azure.com": "teams", ".logic.azure.us": "teams", ".logic.azure.cn": "teams",
	".api.powerplatform.com": "teams", ".api.gov.powerplatform.microsoft.us": "teams", ".api.high.powerplatform.microsoft.us": "teams",
	".api.appsplatform.us": "teams", ".api.powerplatform.partner.microsoftonline.cn": "teams",
}

// discordHook is what follows the host in an address of Discord, with or without a version. Discord also takes the messages of Slack there.
var (
	discordHost = regexp.MustCompile(`^((ptb|canary)\.)?discord(app)?\.com$`)
	discordHook = regexp.MustCompile(`^/api/(v\d+/)?webhooks/[^/]+/[^/]+(/slack)?/?$`)
)

// shapeOf knows the addresses that the chats give out. All others get the notice itself.
func shapeOf(u *url.URL) string {
	host := strings.ToLower(u.Hostname())
	if found := discordHook.FindStringSubmatch(u.Path); found != nil && discordHost.MatchString(host) {
		if found[2] != "" {
			return "slack"
		}
		return "discord"
	}
	for known, shape := range hosts {
		if host == known || known[0] == '.' && strings.HasSuffix(host, known) {
			return shape
		}
	}
	return "json"
}

// slackText escapes what begins commands and links. https://api.slack.com/docs/message-formatting
var slackText = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// mention matches mentions of people in Mattermost, which takes the messages of Slack but cannot be told to ignore mentions.
// https://developers.mattermost.com/integrate/slash-commands/slack/
var mention = regexp.MustCompile(`(^|[^\pL\pN])@([\pL\pN_])`)

func slack(title string, lines []string) any {
	text := mention.ReplaceAllString(title+"\n"+strings.Join(lines, "\n"), "$1@\u200b$2")
	return map[string]any{"text": slackText.Replace(text), "mrkdwn": false}
}

// discordMark is what may format text. A backslash before it prevents that.
var discordMark = regexp.MustCompile(`[^\pL\pN\s]`)

// discord puts the lines into a block of code, in which only the end of the block has a meaning.
func discord(title string, lines []string) any {
	text := strings.ReplaceAll(strings.Join(lines, "\n"), "``", "`\u200b`")
	return map[string]any{"content": "**" + discordMark.ReplaceAllString(title, `\$0`) + "**\n```\n" + text + "\n```",
		"allowed_mentions": map[string]any{"parse": []string{}}}
}

// teams uses elements whose text is not read as Markdown, one for each line. Phones know them, too, as they are of version 1.2. https://learn.microsoft.com/en-us/adaptive-cards/schema-explorer/text-run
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
