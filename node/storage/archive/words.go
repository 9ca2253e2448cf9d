package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// mostArguments and mostErrors bound what a search looks at of a run, in bytes.
	mostArguments, mostErrors = 8 << 10, 4 << 10
	// mostSteps is of how many steps a search knows the errors and the nodes.
	mostSteps = 10_000
	// digest is how much of the digest of a module's files people see.
	digest = 7
)

// Words is what a search looks at of a run: lines in small letters. Some are facts, such as `by:ann`.
func Words(names, v *state.View, run string) string {
	row := v.Run(run)
	if row == nil {
		return ""
	}
	w := words{seen: map[string]bool{}}
	w.line(run)
	w.line(row.Module + "/" + row.Target)
	if name := Creator(names, row.CreatedBy); name != "" {
		w.line("by:" + name)
		if person, _, found := strings.Cut(name, "@"); found { // of an address, the name alone is enough
			w.line("by:" + person)
		}
	}
	if row.Schedule != "" {
		w.line("schedule:" + row.Schedule)
	}
	for name, value := range row.Labels.Sorted() {
		w.line("label:" + name + "=" + value)
		w.line("label:" + name)
	}
	left := mostArguments
	for step := range v.Steps(run) {
		if left -= w.line(preview.Words(step.Arguments, left)); left <= 0 {
			break
		}
	}
	for in := range v.RunInputs(run) {
		w.line(in.Title)
		w.line(in.Template)
	}
	steps, errors, code := 0, 0, ""
	for e := range v.RunExecutions(run, 0) {
		if steps++; steps > mostSteps {
			break
		}
		if e.Node != "" && !w.seen[e.Node] {
			w.seen[e.Node] = true
			w.line("node:" + nodeName(names, e.Node))
		}
		if e.Code != code {
			code = e.Code
			if by, version := names.DeployedAs(e.Workspace, code); version != nil {
				w.line(fmt.Sprintf("version:%d", version.Number))
				w.line(fmt.Sprintf("version:%s@%d", by.Name, version.Number))
			}
		}
		if e.Code == "" && len(e.Files) >= digest && !w.seen[e.Files] {
			w.seen[e.Files] = true
			w.line("version:" + e.Files[:digest])
		}
		if e.Result == nil || errors > mostErrors {
			continue
		}
		text := e.Result.Reason
		if e.Result.Error != nil {
			text = e.Result.Error.Summary()
		}
		errors += w.line(text)
	}
	return w.String()
}

// words writes each line once.
type words struct {
	strings.Builder
	seen map[string]bool
}

func (w *words) line(text string) (size int) {
	text = strings.ToLower(strings.Join(strings.Fields(text), " "))
	if len(text) > mostArguments {
		text = text[:mostArguments]
	}
	if text == "" || w.seen[text] {
		return 0
	}
	w.seen[text] = true
	w.WriteString(text + "\n")
	return len(text)
}

// Creator names who has made something, "" for clients without a token.
func Creator(v *state.View, by string) string {
	if user, ok := scheduler.UserOf(by); ok {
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
	return id
}

// facts are the keys of words that stand for a whole line, with an example each. Any other word may stand anywhere in a line.
var facts = map[string]string{"by": "ann", "node": "alpha", "schedule": "nightly", "label": "customer=4711", "version": "12"}

// ParseSearch reads words as people type them: `4711 "no store" by:ann`. A run has to have all of them.
func ParseSearch(text string) (search []string, err error) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		word, rest, _ := strings.Cut(text, " ")
		key, example := "", ""
		for fact, sample := range facts {
			if value, found := strings.CutPrefix(text, fact+":"); found {
				key, example, text = fact+":", sample, value
				if name, value, found := strings.Cut(text, `="`); found && !strings.ContainsAny(name, `" `) { // customer="Joe Doe" is "customer=Joe Doe"
					text = `"` + name + "=" + value
				}
				word, rest, _ = strings.Cut(text, " ")
				break
			}
		}
		if quoted, found := strings.CutPrefix(text, `"`); found {
			if word, rest, found = strings.Cut(quoted, `"`); !found {
				return nil, fmt.Errorf("the quote before %s has no end", quoted)
			}
		}
		text = rest
		switch word = strings.ToLower(strings.Join(strings.Fields(word), " ")); {
		case key != "" && word == "":
			return nil, fmt.Errorf("%s has no value: write it like %s%s", key, key, example)
		case key != "":
			search = append(search, "\n"+key+word+"\n")
		case word != "":
			search = append(search, word)
		}
	}
	return search, nil
}

// Found tells whether the Words of a run have all that a search asks for.
func Found(words string, search []string) bool { return has([]byte("\n"+words), search) }

func has(text []byte, search []string) bool {
	for _, word := range search {
		if !bytes.Contains(text, []byte(word)) {
			return false
		}
	}
	return true
}
