// Package mask redacts secrets from human-readable text, whether they appear verbatim, quoted or
// encoded.
package mask

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// Placeholder is the string that replaces a secret.
const Placeholder = "***"

// minSecretLen is the minimum length, in characters, of a secret that is masked. Shorter strings
// occur in normal output.
const minSecretLen = 8

// Masker masks the secrets of one execution. A nil Masker masks nothing and has no overhead. It is
// safe for concurrent use.
type Masker struct {
	secrets  []string
	forms    []string // all forms of the secrets, longest first
	replacer *strings.Replacer
	// normalized holds the secrets as normalizeURL returns them.
	normalized []string
	whole      func() *Masker
}

// New returns a Masker for secrets and for the Credentials in them, or nil if there are none.
func New(secrets ...string) *Masker {
	var whole, fields []string
	for _, s := range secrets {
		whole = append(whole, wholeParts(s)...)
		for _, credential := range Credentials(s) {
			fields = append(fields, lines(credential)...)
		}
	}
	parts := slices.Compact(slices.Sorted(slices.Values(slices.Concat(whole, fields))))
	forms := secretForms(parts)
	var normalized []string
	for _, part := range parts {
		part = strings.Trim(part, "\r")
		if utf8.RuneCountInString(normalizeURL(part)) >= minSecretLen {
			normalized = append(normalized, normalizeURL(part), normalizeURL(escapeJSON(part)))
			forms = append(forms, strings.ReplaceAll(part, " ", "+"))
		}
	}
	m := fromForms(secrets, forms)
	if m != nil {
		m.normalized = slices.Compact(normalized)
		m.whole = sync.OnceValue(func() *Masker { return fromForms(secrets, secretForms(whole)) })
	}
	return m
}

// Whole returns a Masker that recognizes neither the Credentials inside secrets nor arbitrary URL
// encodings. It decides which keys a value is stored with, so what it finds must never change.
func (m *Masker) Whole() *Masker {
	if m == nil || m.whole == nil {
		return m
	}
	return m.whole()
}

func fromForms(secrets, forms []string) *Masker {
	all := map[string]bool{}
	for _, form := range forms {
		if utf8.RuneCountInString(form) >= minSecretLen {
			all[form] = true
		}
	}
	if len(all) == 0 {
		return nil
	}
	m := &Masker{secrets: slices.Clone(secrets), forms: slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(len(b)-len(a), strings.Compare(a, b))
	})}
	var pairs []string
	for _, form := range m.forms {
		pairs = append(pairs, form, Placeholder)
	}
	m.replacer = strings.NewReplacer(pairs...)
	return m
}

// With returns a Masker that also masks the given secrets.
func (m *Masker) With(secrets ...string) *Masker {
	if m == nil {
		return New(secrets...)
	}
	added := slices.DeleteFunc(slices.Clone(secrets), func(s string) bool { return slices.Contains(m.secrets, s) })
	if len(added) == 0 {
		return m
	}
	return New(append(added, m.secrets...)...)
}

// Secrets returns the secrets that m masks.
func (m *Masker) Secrets() []string {
	if m == nil {
		return nil
	}
	return m.secrets
}

// Text returns text with its secrets masked.
func (m *Masker) Text(text string) string {
	if m == nil {
		return text
	}
	return m.replacer.Replace(m.maskURLEncoded(text))
}

// ContainsSecret reports whether text contains a secret.
func (m *Masker) ContainsSecret(text string) bool { return m != nil && m.Text(text) != text }

// scanChunk is the number of bytes that Scan reads at a time.
const scanChunk = 64 << 10

// Scan is like ContainsSecret for content of any size.
func (m *Masker) Scan(r io.Reader) (found bool, err error) {
	if m == nil {
		return false, nil
	}
	buffer := make([]byte, scanChunk+len(m.forms[0]))
	for kept := 0; ; kept = copy(buffer, buffer[scanChunk:]) {
		n, err := io.ReadFull(r, buffer[kept:])
		switch {
		case slices.ContainsFunc(m.forms, func(form string) bool { return bytes.Contains(buffer[:kept+n], []byte(form)) }):
			return true, nil
		case m.maskURLEncoded(string(buffer[:kept+n])) != string(buffer[:kept+n]):
			return true, nil
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return false, nil
		case err != nil:
			return false, err
		}
	}
}

// JSON masks the secrets in a JSON document and keeps it valid: if a secret appears as a number,
// the whole value is replaced.
func (m *Masker) JSON(text []byte) []byte {
	if m == nil {
		return text
	}
	masked := []byte(m.Text(string(text)))
	if len(text) > 0 && !json.Valid(masked) {
		return []byte(`"` + Placeholder + `"`)
	}
	return masked
}

const (
	// splitLineLen is the length in bytes at or above which a line may be a fragment of a longer
	// one: unterminated lines are split at 64 KiB.
	splitLineLen = 64<<10 - utf8.UTFMax
	// minFragmentLen is the minimum number of bytes of a secret that are masked at the end of such
	// a fragment.
	minFragmentLen = 4
)

// Lines masks output line by line, including secrets that were split along with a long line. It is
// not safe for concurrent use.
type Lines struct {
	// remainders holds, by stream, the possible prefixes of the next fragment if a secret was
	// split.
	remainders map[int][]string
}

// Text masks the secrets in the next line of a stream.
func (l *Lines) Text(m *Masker, stream int, text string) string {
	if m == nil {
		return text
	}
	prefix := ""
	for _, rest := range l.remainders[stream] {
		if after, found := strings.CutPrefix(text, rest); found {
			prefix, text = Placeholder, after
			break
		}
	}
	delete(l.remainders, stream)
	complete := len(text) < splitLineLen
	text = m.Text(text)
	if complete {
		return prefix + text
	}
	maskedLen := 0
	for _, form := range m.forms {
		for n := min(len(form)-1, len(text)); n > 0; n-- {
			if strings.HasSuffix(text, form[:n]) {
				if l.remainders == nil {
					l.remainders = map[int][]string{}
				}
				l.remainders[stream] = append(l.remainders[stream], form[n:])
				if n >= minFragmentLen {
					maskedLen = max(maskedLen, n)
				}
			}
		}
	}
	slices.SortFunc(l.remainders[stream], func(a, b string) int { return len(b) - len(a) })
	if maskedLen > 0 {
		text = text[:len(text)-maskedLen] + Placeholder
	}
	return prefix + text
}
