package mask

import (
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	// credentialField matches the name of a field that holds a credential, without its separators.
	credentialField = regexp.MustCompile(`(?i)(password|passwd|passphrase|pwd|^pw|^pass|(db|smtp|user)pass|` +
		`secret|token|signature|^sig|credential|^auth|authorization|cookie|webhook(url)?|` +
		`(api|access|secret|private|account|license|signing|encryption|master|auth|app|client|consumer|subscription)key)` +
		`s?(data|value|text|base64|b64|pem|\d+)?$`)
	// ambiguousField matches the names that credentials share with settings, such as primary_key.
	ambiguousField = regexp.MustCompile(`(?i)(keys?|pass|pat|code|salt)\d*$`)
	publicField    = regexp.MustCompile(`(?i)public|publishable`)
	// generatedText matches a random word, a UUID or padded base64.
	generatedText = regexp.MustCompile(`[A-Za-z0-9]{16,}|[0-9A-Fa-f-]{32,}|[A-Za-z0-9+/]{22,}=`)
	digitInWord   = regexp.MustCompile(`[0-9][A-Za-z]+[0-9]|=$`)

	// urlUser matches the user and password of a URL. It is more lenient than url.Parse, as drivers
	// are: they accept several hosts, a prefix such as "jdbc:", and unescaped characters.
	urlUser    = regexp.MustCompile(`://([^\s:/@]*)(?::([^\s@]*(?:@[^\s@/?]*)*))?@`)
	webhookURL = regexp.MustCompile(`^https?://[^\s?]*(?:hook|/services/)[^\s?]*/([\w-]{20,})/?(?:\?\S*)?\s*$`)
	// portAndPath matches what follows the host in a URL that has "@" in its path or query.
	portAndPath = regexp.MustCompile(`^\d+[/?;]`)
	// driverUser matches Oracle's user/password@host and MySQL's user:password@tcp(host).
	driverUser = regexp.MustCompile(`^(?:jdbc:oracle:\w+:)?\w+/(\S+)@|^\w+:(\S+)@(?:tcp|unix)\(`)

	settingName = regexp.MustCompile(`(?:^|[;&?,\s])([A-Za-z][\w.-]*)[ \t]*=[ \t]*`)
	nextSetting = regexp.MustCompile(`[&,\s]+[A-Za-z][\w.-]*[ \t]*=|[\r\n]`)
	quotedValue = regexp.MustCompile(`^(?:\{(?:[^}]|\}\})*\}|'(?:[^'\\]|\\.|'')*'|"(?:[^"]|"")*")`)

	separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "")
	unquoter   = strings.NewReplacer(`}}`, `}`, `''`, `'`, `""`, `"`, `\'`, `'`, `\\`, `\`)
)

// Credentials returns the passwords and keys inside a JSON document, a URL or a connection string.
// It omits the other fields, such as hosts and user names.
func Credentials(text string) []string {
	var found []string
	if document, ok := decodeDocument(text); ok {
		found = jsonCredentials("", document)
	} else {
		found = slices.Concat(userCredentials(text), settingCredentials(text), webhookTokens(text))
	}
	return slices.DeleteFunc(found, func(credential string) bool { return credential == "" })
}

// LooksGenerated reports whether a part of a value looks like the output of a random generator.
func LooksGenerated(value string) bool {
	return slices.ContainsFunc(generatedText.FindAllString(value, -1), digitInWord.MatchString)
}

func isCredential(name, value string) bool {
	name = separators.Replace(name)
	if credentialField.MatchString(name) {
		return true
	}
	return ambiguousField.MatchString(name) && !publicField.MatchString(name) && LooksGenerated(value)
}

// decodeDocument decodes a JSON object or array.
func decodeDocument(text string) (document any, ok bool) {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if !strings.HasPrefix(text, "{") && !strings.HasPrefix(text, "[") {
		return nil, false
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&document)
	return document, err == nil
}

// jsonCredentials returns the credentials in the value of the field with the given name.
func jsonCredentials(name string, value any) (found []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, field := range value {
			// In {"api_keys": {"eu": "..."}}, only the outer name says what the value is.
			if text, ok := field.(string); ok && isCredentialMap(name) && LooksGenerated(text) && !isID(key) {
				found = append(found, text)
			}
			found = append(found, jsonCredentials(key, field)...)
		}
	case []any:
		for _, item := range value {
			found = append(found, jsonCredentials(name, item)...)
		}
	case json.Number:
		return jsonCredentials(name, value.String())
	case string:
		if isCredential(name, value) || strings.Contains(value, "PRIVATE KEY-----") {
			found = append(found, value)
			if _, token, ok := strings.Cut(value, "Bearer "); ok {
				found = append(found, token)
			}
		}
		found = append(found, Credentials(value)...)
	}
	return found
}

func isCredentialMap(name string) bool {
	return credentialField.MatchString(separators.Replace(name)) || strings.EqualFold(name, "keys")
}

func isID(name string) bool { return strings.HasSuffix(strings.ToLower(name), "id") }

// userCredentials returns the passwords that precede "@", and the tokens in place of a user name.
func userCredentials(text string) (found []string) {
	for _, match := range urlUser.FindAllStringSubmatch(text, -1) {
		user := match[1]
		password := match[2]
		if portAndPath.MatchString(password) {
			continue
		}
		found = append(found, withUnescaped(password)...)
		if (password == "" || password == "x-oauth-basic") && LooksGenerated(user) {
			found = append(found, withUnescaped(user)...)
		}
	}
	// The name of a container image has the same form as Oracle's.
	if match := driverUser.FindStringSubmatch(text); match != nil && !strings.Contains(text, "@sha256") {
		found = append(found, strings.Trim(match[1]+match[2], `"`))
	}
	return found
}

// webhookTokens returns the last segment of the URL of a webhook, such as one of Slack or Discord. Errors
// of HTTP clients show the path on its own.
func webhookTokens(text string) []string {
	match := webhookURL.FindStringSubmatch(text)
	if match == nil {
		return nil
	}
	return match[1:]
}

// settingCredentials returns the credentials among the NAME=VALUE pairs of a connection string or
// of a URL's query.
func settingCredentials(text string) (found []string) {
	hasSemicolons := strings.Contains(text, ";")
	for _, match := range settingName.FindAllStringSubmatchIndex(text, -1) {
		name := text[match[2]:match[3]]
		value := text[match[1]:]
		if !credentialField.MatchString(separators.Replace(name)) && !ambiguousField.MatchString(name) {
			continue
		}
		quoted := quotedValue.FindString(value)
		delimiter := text[match[0]]
		switch {
		case quoted != "":
			value = quoted[1 : len(quoted)-1]
		case delimiter == '?' || delimiter == '&':
			value = cutAtAny(value, "&#;\r\n")
		case hasSemicolons && (delimiter == ';' || strings.Contains(value, ";") || !nextSetting.MatchString(value)):
			value = cutAtAny(value, ";\r\n")
		default:
			value = nextSetting.Split(value, 2)[0]
		}
		value = strings.TrimSpace(value)
		if isCredential(name, value) {
			found = append(found, withUnescaped(value)...)
			found = append(found, unquoter.Replace(value))
		}
	}
	return found
}

func cutAtAny(text, delimiters string) string {
	if i := strings.IndexAny(text, delimiters); i >= 0 {
		return text[:i]
	}
	return text
}

// withUnescaped returns a part of a URL as it is written, and as its readers decode it.
func withUnescaped(text string) []string {
	inPath, _ := url.PathUnescape(text) // "" if it is not escaped
	inQuery, _ := url.QueryUnescape(text)
	return []string{text, inPath, inQuery}
}
