// Package mask hides secrets in texts that people read: as they are, quoted, and encoded.
package mask

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Hidden stands where a secret was.
const Hidden = "***"

// least is the length, in characters, from which a secret is hidden. Shorter ones occur in ordinary output.
const least = 8

// Masker hides the secrets of one execution. Nil hides nothing and costs nothing. Safe for concurrent use.
type Masker struct {
	secrets  []string
	forms    []string // of the secrets, the longest first
	replacer *strings.Replacer
}

// New makes a masker of secrets; nil if there are none.
func New(secrets ...string) *Masker {
	all := map[string]bool{}
	for _, s := range secrets {
		for _, form := range formsOf(s) {
			if utf8.RuneCountInString(form) >= least {
				all[form] = true
			}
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
		pairs = append(pairs, form, Hidden)
	}
	m.replacer = strings.NewReplacer(pairs...)
	return m
}

// With returns a masker that hides these secrets, too.
func (m *Masker) With(secrets ...string) *Masker {
	if m == nil {
		return New(secrets...)
	}
	fresh := slices.DeleteFunc(slices.Clone(secrets), func(s string) bool { return slices.Contains(m.secrets, s) })
	if len(fresh) == 0 {
		return m
	}
	return New(append(fresh, m.secrets...)...)
}

// Secrets gives the secrets that the masker hides.
func (m *Masker) Secrets() []string {
	if m == nil {
		return nil
	}
	return m.secrets
}

// Text hides the secrets in a text.
func (m *Masker) Text(text string) string {
	if m == nil {
		return text
	}
	return m.replacer.Replace(text)
}

// Finds tells whether there is a secret in a text.
func (m *Masker) Finds(text string) bool { return m != nil && m.Text(text) != text }

// JSON hides the secrets in a JSON text, which stays one: if a secret is a number in it, nothing is left of the value.
func (m *Masker) JSON(text []byte) []byte {
	if m == nil {
		return text
	}
	hidden := []byte(m.Text(string(text)))
	if len(text) > 0 && !json.Valid(hidden) {
		return []byte(`"` + Hidden + `"`)
	}
	return hidden
}

const (
	// long is from how many bytes on a line may be a piece of a longer one: lines without end are cut at 64 KiB.
	long = 64<<10 - utf8.UTFMax
	// leastPiece is how many bytes of a secret are hidden at the end of such a piece.
	leastPiece = 4
)

// Lines masks output line by line, also where a secret was cut in two with the line that it is in. It serves one goroutine at a time.
type Lines struct {
	// rests has the possible beginnings of the next piece, by stream, if a secret was cut in two.
	rests map[int][]string
}

// Text hides the secrets in the next line of a stream.
func (l *Lines) Text(m *Masker, stream int, text string) string {
	if m == nil {
		return text
	}
	lead := ""
	for _, rest := range l.rests[stream] {
		if after, found := strings.CutPrefix(text, rest); found {
			lead, text = Hidden, after
			break
		}
	}
	delete(l.rests, stream)
	whole := len(text) < long
	text = m.Text(text)
	if whole {
		return lead + text
	}
	hidden := 0
	for _, form := range m.forms {
		for n := min(len(form)-1, len(text)); n > 0; n-- {
			if strings.HasSuffix(text, form[:n]) {
				if l.rests == nil {
					l.rests = map[int][]string{}
				}
				l.rests[stream] = append(l.rests[stream], form[n:])
				if n >= leastPiece {
					hidden = max(hidden, n)
				}
			}
		}
	}
	slices.SortFunc(l.rests[stream], func(a, b string) int { return len(b) - len(a) })
	if hidden > 0 {
		text = text[:len(text)-hidden] + Hidden
	}
	return lead + text
}
