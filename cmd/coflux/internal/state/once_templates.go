package state

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// onceTemplate is a once= option, such as "charge:{order_id}".
type onceTemplate struct {
	text     string
	literals []string // the text before, between and after its fields
	pattern  *regexp.Regexp
}

type onceTemplates []onceTemplate

var (
	// templateToken matches an escaped brace, a field or literal text in a Python format string.
	templateToken = regexp.MustCompile(`\{\{|\}\}|\{[^}]*\}|[^{}]+`)
	// spaceSeparatedIDs matches the end of "charge:A-17 ch_81", but neither a name nor a time.
	spaceSeparatedIDs = regexp.MustCompile(`\d\S* +[^\s:]*\d[^\s:]*$`)
)

func parseOnceTemplates(texts []string) (templates onceTemplates) {
	for _, text := range texts {
		literals, pattern := []string{""}, ""
		for _, token := range templateToken.FindAllString(text, -1) {
			if token == "{{" || token == "}}" {
				token = token[:1]
			} else if token[0] == '{' {
				field := `\S(?:.*\S)?`
				if strings.Contains(token, ":") { // a format may pad the value
					field = `.+`
				}
				literals, pattern = append(literals, ""), pattern+field
				continue
			}
			literals[len(literals)-1] += token
			pattern += regexp.QuoteMeta(token)
		}
		if compiled, err := regexp.Compile("^" + pattern + "$"); err == nil { // fails only for invalid UTF-8
			templates = append(templates, onceTemplate{text, literals, compiled})
		}
	}
	return templates
}

// match reports whether a call could have the key.
func (ts onceTemplates) match(key string) bool {
	return slices.ContainsFunc(ts, func(t onceTemplate) bool { return t.pattern.MatchString(key) })
}

// identifies is like match, but ignores templates such as "{id}", which match any text.
func (ts onceTemplates) identifies(key string) bool {
	return slices.ContainsFunc(ts, func(t onceTemplate) bool { return strings.Join(t.literals, "") != "" && t.pattern.MatchString(key) })
}

// describeMismatches returns a warning about the keys that no call would use, or "". Without
// templates it returns "", because keys may be recorded before their code is deployed.
func (ts onceTemplates) describeMismatches(keys []client.RecordedOnceKey) string {
	if len(ts) == 0 {
		return ""
	}
	unmatched := slices.DeleteFunc(slices.Clone(keys), func(k client.RecordedOnceKey) bool { return ts.match(k.Key) })
	if len(unmatched) == 0 {
		return ts.describeJoinedColumns(keys)
	}
	first := unmatched[0]
	warning := fmt.Sprintf("no once= option in this workspace matches %d of %s, such as %q, so they prevent no call.", len(unmatched), human.Count(len(keys), "key"), first.Key)
	if len(keys) == 1 {
		warning = fmt.Sprintf("no once= option in this workspace matches the key %q, so it prevents no call.", first.Key)
	}
	if value := strings.Trim(first.Value, `"`); ts.identifies(value) {
		return fmt.Sprintf(`%s Its value %q does match: put the keys first, or name their column "key"`, warning, value)
	}
	closest := slices.MaxFunc(ts, func(a, b onceTemplate) int { return a.commonPrefix(first.Key) - b.commonPrefix(first.Key) })
	return fmt.Sprintf("%s For once=%q, a key looks like %q", warning, closest.text, closest.example(first.Key))
}

// describeJoinedColumns returns a warning if every key seems to end with a space and its value.
func (ts onceTemplates) describeJoinedColumns(keys []client.RecordedOnceKey) string {
	for _, k := range keys {
		start, _, _ := strings.Cut(k.Key, " ")
		if k.Value != "" || !spaceSeparatedIDs.MatchString(k.Key) || !ts.identifies(start) {
			return ""
		}
	}
	return fmt.Sprintf("the text after the space in %q is part of the key. If it is the value, separate the columns with a comma", keys[0].Key)
}

// commonPrefix returns how many bytes of the template's prefix begin the key, ignoring case.
func (t onceTemplate) commonPrefix(key string) int {
	n := min(len(key), len(t.literals[0]))
	for !strings.EqualFold(key[:n], t.literals[0][:n]) {
		n--
	}
	return n
}

// example returns a key that matches the template, and resembles the given one.
func (t onceTemplate) example(key string) string {
	if prefix := t.literals[0]; t.commonPrefix(key) == len(prefix) {
		key = key[len(prefix):]
	} else if _, id, hasPrefix := strings.Cut(key, ":"); hasPrefix {
		key = id
	}
	key = strings.TrimSpace(key)
	for _, example := range []string{t.literals[0] + key, strings.Join(t.literals, key)} {
		if t.pattern.MatchString(example) {
			return example
		}
	}
	return strings.Join(t.literals, "1")
}
