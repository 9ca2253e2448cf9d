package workflows

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// MaxMatches is the maximum number of search results.
const MaxMatches = 20

// Search finds the modules and targets of a workspace by prefixes of the words in their names.
func Search(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.SearchQuery) (*apitype.Matches, error) {
	if len(params.Query) > fields.MaxName {
		return nil, base.Invalid("query", "too_long", "a search query can be at most "+base.Decimal(fields.MaxName)+" characters")
	}
	snap, err := s.ReadWorkspace(w, r, params.WorkspaceID)
	if err != nil {
		return nil, err
	}
	return NewMatches(snap.View, params.WorkspaceID, params.Query), nil
}

// target identifies a workflow or task that is registered or served.
type target struct {
	kind         state.TargetType
	module, name string
}

func NewMatches(v *state.View, workspace, query string) *apitype.Matches {
	targets, modules := map[target]bool{}, map[string]bool{}
	for f := range v.Workflows(workspace) {
		targets[target{state.TypeWorkflow, f.Module, f.Name}], modules[f.Module] = true, true
	}
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			if t.Name != "" && t.Name != definition.ExecutorTask { // an offer to run sent code has no name
				targets[target{t.Type, t.Module, t.Name}], modules[t.Module] = true, true
			}
		}
	}
	type match struct {
		score float64
		name  string
		doc   any
	}
	words := splitWords(query)
	var found []match
	for module := range modules {
		if score := matchScore(words, splitWords(module), nil); score > 0 {
			found = append(found, match{score, module, apitype.ModuleMatch{Type: "module", Name: module, Score: score}})
		}
	}
	for t := range targets {
		if score := matchScore(words, splitWords(t.name), splitWords(t.module)); score > 0 {
			found = append(found, match{score, t.module + "/" + t.name, apitype.TargetMatch{Type: string(t.kind), Module: t.module, Name: t.name, Run: newestRun(v, workspace, t), Score: score}})
		}
	}
	slices.SortFunc(found, func(a, b match) int { return cmp.Or(cmp.Compare(b.score, a.score), strings.Compare(a.name, b.name)) })
	matches := []any{}
	for _, m := range found[:min(len(found), MaxMatches)] {
		matches = append(matches, m.doc)
	}
	return &apitype.Matches{Matches: matches, Total: len(found)}
}

// newestRun returns the root step of a workflow's newest run in memory, or nil if there is none.
func newestRun(v *state.View, workspace string, t target) *apitype.NewestRun {
	if t.kind != state.TypeWorkflow {
		return nil
	}
	for run := range v.RunsByTarget(workspace, t.module, t.name, 0, "") {
		if root := (runs.VisibleRun{Run: run, ViewedFrom: workspace}).Latest(v, 1); root != nil {
			return &apitype.NewestRun{RunID: run.ID, StepID: root.ID().StepID().String(), StepNumber: 1, Attempt: root.Attempt}
		}
	}
	return nil
}

// splitWords splits a name or query into lowercase words: `send_mailTo` has three.
func splitWords(name string) (out []string) {
	var word []rune
	flush := func() {
		if len(word) > 0 {
			out, word = append(out, strings.ToLower(string(word))), nil
		}
	}
	afterLower := false
	for _, r := range name {
		switch {
		case !unicode.IsLetter(r) && !unicode.IsDigit(r):
			flush()
			afterLower = false
			continue
		case unicode.IsUpper(r) && afterLower:
			flush()
		}
		word, afterLower = append(word, r), !unicode.IsUpper(r)
	}
	flush()
	return out
}

// matchScore scores how well words match as prefixes of the parts of a name. Each word scores up to
// 1 for a match in the name itself, and up to 0.5 for a match in its qualifier. The result is the
// average, or 0 if any word has no match.
func matchScore(words, name, qualifier []string) (score float64) {
	for _, word := range words {
		best := 0.0
		for i, part := range append(slices.Clone(name), qualifier...) {
			if !strings.HasPrefix(part, word) {
				continue
			}
			partScore := float64(len(word)) / float64(len(part))
			if i >= len(name) {
				partScore /= 2
			}
			best = max(best, partScore)
		}
		if best == 0 {
			return 0
		}
		score += best / float64(len(words))
	}
	return score
}
