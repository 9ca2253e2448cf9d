package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/node/internal/regex"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// maxPatternSize is the maximum number of instructions in a compiled search pattern.
const maxPatternSize = 1000

// BadPatternError reports an invalid Query.Grep.
type BadPatternError struct{ Reason string }

func (e *BadPatternError) Error() string {
	return "invalid regular expression: " + e.Reason
}

// filter is the part of a query that can be evaluated on a single entry.
type filter struct {
	Query
	grep    *regex.Pattern // nil matches everything
	literal string         // occurs in an entry's JSON if its template alone matches grep
	fold    bool           // literal is lowercase, and is matched case-insensitively
}

func newFilter(q Query) (filter, error) {
	f := filter{Query: q}
	if q.Grep == "" {
		return f, nil
	}
	grep, err := regex.Compile(q.Grep, maxPatternSize)
	if err != nil {
		return f, &BadPatternError{err.Error()}
	}
	f.grep = grep
	text, fold := grep.Literal()
	if fold {
		text = strings.ToLower(text)
	}
	if quoted, err := json.Marshal(text); err == nil {
		f.literal, f.fold = string(quoted[1:len(quoted)-1]), fold
	}
	return f, nil
}

// escapeSequence is the JSON form of the character that begins color codes, which may split a word.
const escapeSequence = `\u001b`

// match decodes an entry if it matches. It may report no match once cancelled returns true.
func (f filter) match(h entryHeader, cancelled func() bool) (Entry, bool, error) {
	if f.Kind == Definitions && !strings.Contains(h.json, definitionField) {
		return Entry{}, false, nil
	}
	if h.level < int64(f.Level) || h.timestamp < f.From || f.Until > 0 && h.timestamp >= f.Until || !f.matchesSteps(h.execution) ||
		!f.mayContainLiteral(h.json) && !strings.Contains(h.json, `"values":`) && !strings.Contains(h.json, escapeSequence) {
		return Entry{}, false, nil
	}
	e, err := h.entry(f.RunID)
	return e, err == nil && f.matches(e, cancelled), err
}

func (f filter) matches(e Entry, cancelled func() bool) bool {
	return (f.ExecutionID == "" || e.ExecutionID == f.ExecutionID || strings.HasPrefix(e.ExecutionID, f.ExecutionID+":")) &&
		(len(f.Workspaces) == 0 || slices.Contains(f.Workspaces, e.WorkspaceID)) &&
		f.matchesMetric(e.Metric) && f.matchesText(e, cancelled)
}

// mayContainLiteral reports whether text may contain f.literal. It allows false positives but no
// false negatives.
func (f filter) mayContainLiteral(text string) bool {
	if !f.fold {
		return strings.Contains(text, f.literal)
	}
	for _, c := range []byte(text) {
		if c >= utf8.RuneSelf { // some letters have more than two case forms
			return true
		}
	}
	return strings.Contains(strings.ToLower(text), f.literal)
}

// matchesText reports whether the pattern matches the entry's text, either as displayed or as it
// was printed.
func (f filter) matchesText(e Entry, cancelled func() bool) bool {
	if f.grep == nil {
		return true
	}
	text := Text(e)
	plain := escape.Plain(text)
	return f.grep.Match(plain, cancelled) || plain != text && f.grep.Match(text, cancelled)
}

// matchesSteps reports whether an execution, RUN:STEP:ATTEMPT, belongs to one of f.Steps.
func (f filter) matchesSteps(execution string) bool {
	if len(f.Steps) == 0 {
		return true
	}
	_, rest, _ := strings.Cut(execution, ":")
	step, _, _ := strings.Cut(rest, ":")
	number, err := strconv.Atoi(step)
	return err == nil && f.Steps.has(number)
}

func (f filter) matchesMetric(m *Metric) bool {
	if f.Kind == "" && len(f.Keys) == 0 {
		return true
	}
	return m != nil && (f.Kind == "" || (f.Kind == Definitions) == (len(m.Definition) > 0)) &&
		(len(f.Keys) == 0 || slices.Contains(f.Keys, m.Key))
}

var placeholder = regexp.MustCompile(`\{[A-Za-z_][A-Za-z0-9_]*\}`)

// Text renders an entry as the line that Grep matches against: the template with its placeholders
// filled in, followed by the other values as key=value, sorted by key. Values are JSON, with
// strings unquoted. Values stored as blobs are not read.
func Text(e Entry) string {
	out := ""
	if e.Template != nil {
		out = *e.Template
	}
	used := map[string]bool{}
	out = placeholder.ReplaceAllStringFunc(out, func(m string) string {
		v, ok := e.Values[m[1:len(m)-1]]
		if !ok || v.Type != "raw" {
			return m
		}
		used[m[1:len(m)-1]] = true
		return valueText(v)
	})
	var rest []string
	for name, v := range e.Values {
		if !used[name] && v.Type == "raw" {
			rest = append(rest, fmt.Sprintf("%s=%s", name, valueText(v)))
		}
	}
	slices.Sort(rest)
	return strings.TrimSpace(out + " " + strings.Join(rest, " "))
}

func valueText(v Value) string {
	var s string
	if json.Unmarshal(v.Data, &s) == nil {
		return s
	}
	var b bytes.Buffer
	if json.Compact(&b, v.Data) != nil {
		return string(v.Data)
	}
	return b.String()
}
