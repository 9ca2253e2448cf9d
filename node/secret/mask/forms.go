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

// lines returns a secret and each of its lines, because output is stored line by line.
func lines(secret string) []string { return append([]string{secret}, strings.Split(secret, "\n")...) }

// wholeParts returns the lines of a secret, and its password if it is a well-formed URL.
func wholeParts(secret string) []string {
	parts := lines(secret)
	if u, err := url.Parse(secret); err == nil && u.User != nil {
		if password, ok := u.User.Password(); ok {
			parts = append(parts, password) // drivers print the password on its own
		}
	}
	return parts
}

// secretForms returns the forms in which the parts of a secret may appear in a string.
func secretForms(parts []string) (forms []string) {
	for _, part := range parts {
		if part = strings.Trim(part, "\r"); utf8.RuneCountInString(part) < minSecretLen {
			continue
		}
		forms = append(forms, part)
		quoted := quotedForms(part)
		forms = append(forms, quoted...)
		for _, q := range quoted {
			forms = append(forms, escapeJSON(q)) // JSON in JSON
		}
		forms = append(forms, hex.EncodeToString([]byte(part)))
		forms = append(forms, base64Forms(part)...)
	}
	return forms
}

// quotedForms returns s as quoted by Python, JSON, URLs, HTML and shells.
func quotedForms(s string) []string {
	python := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(s)
	return []string{
		escapeJSON(s), escapeNonASCII(escapeJSON(s), func(r rune) string { return fmt.Sprintf(`\u%04x`, r) }),
		python, strings.ReplaceAll(python, `'`, `\'`), escapeNonASCII(python, func(r rune) string {
			var b strings.Builder
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
			return b.String()
		}),
		percentEncode(s, ""), percentEncode(s, "/"), percentEncode(s, "!'()*"), percentEncode(s, ";,/?:@&=+$-_.!~*'()#"), url.QueryEscape(s),
		html.EscapeString(s), strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;", "'", "&#x27;").Replace(s),
		strings.ReplaceAll(s, "'", `'"'"'`), strings.ReplaceAll(s, "'", `'\''`),
	}
}

func escapeJSON(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // encoding a string cannot fail
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSuffix(b.String(), "\n"), `"`), `"`)
}

// escapeNonASCII replaces each non-ASCII character of s with the result of escape. For \u escapes,
// characters beyond 16 bits become surrogate pairs, as in JSON.
func escapeNonASCII(s string, escape func(rune) string) string {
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

// percentEncode escapes s for use in a URL, leaving the characters in keep unchanged.
func percentEncode(s, keep string) string {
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

// base64Forms returns the parts of a secret's base64 encodings that do not depend on the
// surrounding bytes. The secret may start at any of three offsets in a group, and its ends share
// characters with the adjacent bytes.
func base64Forms(s string) (forms []string) {
	for offset := range 3 {
		first, last := (offset*8+5)/6, (offset+len(s))*8/6
		for _, e := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			forms = append(forms, e.EncodeToString(append(make([]byte, offset), s...))[first:last])
		}
	}
	return forms
}
