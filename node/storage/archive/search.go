package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxArgumentBytes and maxErrorBytes limit how much of a run is searchable.
	maxArgumentBytes, maxErrorBytes = 8 << 10, 4 << 10
	// shortDigestLen is the displayed length of the digest of a module's files.
	shortDigestLen = 7
)

// SearchText returns the searchable text of a run, as lowercase lines. Some lines are qualifiers,
// such as `by:ann`.
func SearchText(names, v *state.View, run string) string {
	row := v.Run(run)
	if row == nil {
		return ""
	}
	w := searchTextBuilder{seen: map[string]bool{}}
	w.addLine(run)
	w.addLine(row.Module + "/" + row.Target)
	if name := Creator(names, row.CreatedBy); name != "" {
		w.addLine("by:" + name)
		if localPart, _, found := strings.Cut(name, "@"); found { // the local part of an email address also matches
			w.addLine("by:" + localPart)
		}
	}
	if row.Schedule != "" {
		w.addLine("schedule:" + row.Schedule)
	}
	for name, value := range row.Labels.Sorted() {
		w.addLine("label:" + name + "=" + value)
		w.addLine("label:" + name)
	}
	remaining := maxArgumentBytes
	for step := range v.Steps(run) {
		if remaining -= w.addLine(preview.SearchText(step.Arguments, remaining)); remaining <= 0 {
			break
		}
	}
	for in := range v.RunInputs(run) {
		w.addLine(in.Title)
		w.addLine(in.Template)
	}
	errorBytes := 0
	var lastVersion *state.DeployedVersion
	for e := range v.RunExecutions(run, 0) {
		if e.Node != "" && !w.seen[e.Node] {
			w.seen[e.Node] = true
			w.addLine("node:" + nodeName(names, e.Node))
		}
		if deployment, version := query.ExecutedVersion(names, e); version != nil && version != lastVersion {
			lastVersion = version
			w.addLine(fmt.Sprintf("version:%d", version.Number))
			w.addLine(fmt.Sprintf("version:%s@%d", deployment.Name, version.Number))
		}
		if e.Code == "" && len(e.Files) >= shortDigestLen && !w.seen[e.Files] {
			w.seen[e.Files] = true
			w.addLine("version:" + e.Files[:shortDigestLen])
		}
		if e.Result == nil || errorBytes > maxErrorBytes {
			continue
		}
		text := e.Result.Reason
		if e.Result.Error != nil {
			text = e.Result.Error.Summary()
		}
		errorBytes += w.addLine(text)
	}
	return w.String()
}

// searchTextBuilder accumulates lines, skipping duplicates.
type searchTextBuilder struct {
	strings.Builder
	seen map[string]bool
}

func (w *searchTextBuilder) addLine(text string) (size int) {
	text = strings.ToLower(strings.Join(strings.Fields(text), " "))
	if len(text) > maxArgumentBytes {
		text = text[:maxArgumentBytes]
	}
	if text == "" || w.seen[text] {
		return 0
	}
	w.seen[text] = true
	w.WriteString(text + "\n")
	return len(text)
}

// Creator returns the display name of the user or token that by identifies, or "" for a client
// without a token.
func Creator(v *state.View, by string) string {
	if user, ok := core.CreatorUser(by); ok {
		return user
	}
	if token := v.Token(by); token != nil {
		return cmp.Or(token.Name, token.User, by)
	}
	return by
}

func nodeName(v *state.View, id string) string {
	if m := v.Member(id); m != nil && m.Name != "" {
		return m.Name
	}
	return state.NameFromID(id)
}

// qualifiers maps the keys of search terms that must match a whole line to an example value. Any
// other term may match anywhere in a line.
var qualifiers = map[string]string{"by": "ann", "node": "alpha", "schedule": "nightly", "label": "customer=4711", "version": "12"}

// maxSearchTerms limits the cost of a search, which compares each term with each run.
const maxSearchTerms = 100

// ParseSearch parses search terms as users type them, such as `4711 "no store" by:ann`. A run must
// match all of them.
func ParseSearch(text string) (search []string, err error) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		word, rest, _ := strings.Cut(text, " ")
		key, example := "", ""
		for qualifier, sample := range qualifiers {
			if value, found := strings.CutPrefix(text, qualifier+":"); found {
				key, example, text = qualifier+":", sample, value
				if name, value, found := strings.Cut(text, `="`); found && !strings.ContainsAny(name, `" `) { // customer="Joe Doe" is equivalent to "customer=Joe Doe"
					text = `"` + name + "=" + value
				}
				word, rest, _ = strings.Cut(text, " ")
				break
			}
		}
		if quoted, found := strings.CutPrefix(text, `"`); found {
			if word, rest, found = strings.Cut(quoted, `"`); !found {
				return nil, fmt.Errorf("unterminated quote before %s", quoted)
			}
		}
		text = rest
		switch word = strings.ToLower(strings.Join(strings.Fields(word), " ")); {
		case key != "" && word == "":
			return nil, fmt.Errorf("%s has no value: specify one, such as %s%s", key, key, example)
		case key != "":
			search = append(search, "\n"+key+word+"\n")
		case word != "":
			search = append(search, word)
		}
		if len(search) > maxSearchTerms {
			return nil, fmt.Errorf("a search can have at most %d terms: remove some, or put a phrase in quotes", maxSearchTerms)
		}
	}
	return search, nil
}

// MatchesSearch reports whether the SearchText of a run contains all terms of search.
func MatchesSearch(text string, search []string) bool {
	return containsAll([]byte("\n"+text), search)
}

func containsAll(text []byte, search []string) bool {
	for _, word := range search {
		if !bytes.Contains(text, []byte(word)) {
			return false
		}
	}
	return true
}
