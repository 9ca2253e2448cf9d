package mask

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"strings"
	"unicode/utf8"
)

// formsOf are the ways in which a secret may stand in a text.
func formsOf(secret string) (forms []string) {
	parts := append([]string{secret}, strings.Split(secret, "\n")...) // output is kept line by line
	if u, err := url.Parse(secret); err == nil && u.User != nil {
		if password, ok := u.User.Password(); ok {
			parts = append(parts, password) // drivers name it alone
		}
	}
	for _, part := range parts {
		if part = strings.Trim(part, "\r"); utf8.RuneCountInString(part) < least {
			continue
		}
		forms = append(forms, part)
		quoted := quotedForms(part)
		forms = append(forms, quoted...)
		for _, q := range quoted {
			forms = append(forms, inJSON(q)) // JSON in JSON
		}
		forms = append(forms, hex.EncodeToString([]byte(part)))
		forms = append(forms, base64Forms(part)...)
	}
	return forms
}

// quotedForms gives a secret as Python, JSON, URLs, HTML and shells quote it.
func quotedForms(s string) []string {
	python := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(s)
	return []string{
		inJSON(s), ascii(inJSON(s), func(r rune) string { return fmt.Sprintf(`\u%04x`, r) }),
		python, strings.ReplaceAll(python, `'`, `\'`), ascii(python, func(r rune) string {
			var b strings.Builder
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
			return b.String()
		}),
		percent(s, ""), percent(s, "/"), percent(s, "!'()*"), percent(s, ";,/?:@&=+$-_.!~*'()#"), url.QueryEscape(s),
		html.EscapeString(s), strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;", "'", "&#x27;").Replace(s),
		strings.ReplaceAll(s, "'", `'"'"'`), strings.ReplaceAll(s, "'", `'\''`),
	}
}

func inJSON(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // a text can always be written
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSuffix(b.String(), "\n"), `"`), `"`)
}

// ascii writes all other characters as escape says; those beyond 16 bits as JSON does, in two halves.
func ascii(s string, escape func(rune) string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r < utf8.RuneSelf:
			b.WriteRune(r)
		case r > 0xffff && strings.HasPrefix(escape('a'), `\u`):
			r -= 0x10000
			b.WriteString(escape(0xd800+r>>10) + escape(0xdc00+r&0x3ff))
		default:
			b.WriteString(escape(r))
		}
	}
	return b.String()
}

// percent writes a text as a part of a URL, where the characters of keep stay as they are.
func percent(s, keep string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-_.~"+keep, c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// base64Forms gives the part of a secret's base64 that does not depend on the text around it. The secret may begin at any of three places in a group of
// characters, and its ends share characters with its neighbours.
func base64Forms(s string) (forms []string) {
	for before := range 3 {
		first, last := (before*8+5)/6, (before+len(s))*8/6
		for _, e := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			forms = append(forms, e.EncodeToString(append(make([]byte, before), s...))[first:last])
		}
	}
	return forms
}
