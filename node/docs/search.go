package docs

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/kljensen/snowball/english"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

const (
	maxQueryLen  = 200 // bytes; search is unauthenticated, so its cost must be bounded
	maxResults   = 30
	excerptWords = 36
	// repeatPenalty applies to a section once for each better section of its page.
	repeatPenalty = 0.75
)

// wordPattern matches runs of letters and digits, so that "process" also matches reuse_process, and
// "dir" matches --data-dir.
var wordPattern = regexp.MustCompile(`[\pL\pN]+`)

// compoundPattern matches names such as run-as and reuse_process. They are also indexed whole,
// because their parts may be too common to find them.
var compoundPattern = regexp.MustCompile(`[\pL\pN]+(?:-[\pL\pN]+)+`)

// compounds returns such names in lowercase text, with hyphens.
func compounds(text string) []string {
	return compoundPattern.FindAllString(strings.ReplaceAll(text, "_", "-"), -1)
}

// ownTerms maps everyday words to those that the documentation uses for the same thing. Because they
// are rare in it, they would otherwise dominate a query, and find Slurm jobs and mail servers.
var ownTerms = map[string]string{
	"job": "task", "jobs": "task", "pipeline": "workflow", "pipelines": "workflow",
	"server": "machine", "servers": "machine", "computer": "machine", "computers": "machine",
}

// stemOf returns the form in which a lowercase word is indexed and searched for.
func stemOf(word string) string { return english.Stem(cmp.Or(ownTerms[word], word), true) }

// isStopWord reports whether a word is too common to search for. "once" is not: it names an option.
func isStopWord(word string) bool { return word != "once" && english.IsStopWord(word) }

// negations expands contractions, whose parts would otherwise be corrected as typos.
var negations = strings.NewReplacer("can't", "cannot", "can’t", "cannot", "won't", "will not", "won’t", "will not", "n't", " not", "n’t", " not")

// section is the text from one heading to the next. It is the unit of search results.
type section struct {
	Page, Heading string // Heading is empty for the text below the title of the page
	URL           string
	text          string
	summary       string   // the page's summary in the table of contents; first section only
	synonyms      []string // other terms for its subject, from synonyms.txt
	reference     bool     // not a guide; guides rank higher when the scores are equal
}

// searchIndex finds sections by their words and ranks them with BM25.
type searchIndex struct {
	sections   []section
	lengths    []float64                  // of each section, where 1 is the average
	counts     map[string]map[int]float64 // by stem and section; words of headings count several times
	stems      map[string]string          // maps every word of the documentation to its stem
	terms      map[string][]term          // the synonyms, by the first of their stems
	vocabulary []string                   // the keys of stems, most frequent first
}

// term is a synonym of a section.
type term struct {
	section int
	stems   []string
}

// searchResponse is the content of the search page.
type searchResponse struct {
	Query     string
	Corrected string // the query with unknown words corrected, if it has any
	Partial   bool   // no section contains all the words
	Total     int
	Results   []result
}

type result struct {
	section
	Excerpt []fragment
}

// fragment is a part of an excerpt.
type fragment struct {
	Text   string
	Marked bool
}

func newSearchIndex(sections []section) *searchIndex {
	c := &searchIndex{sections: sections, counts: map[string]map[int]float64{}, stems: map[string]string{}, terms: map[string][]term{}}
	total := 0.0
	for i, s := range sections {
		length := c.add(i, s.text, 1)
		c.add(i, cmp.Or(s.Heading, s.Page), 8)
		c.add(i, s.summary, 8)
		c.add(i, s.Page, 2)
		c.addSynonyms(i, s.synonyms)
		c.lengths = append(c.lengths, length)
		total += length
	}
	for i := range c.lengths {
		c.lengths[i] *= float64(len(sections)) / total
	}
	c.vocabulary = slices.SortedFunc(maps.Keys(c.stems), func(a, b string) int {
		return cmp.Or(len(c.counts[c.stems[b]])-len(c.counts[c.stems[a]]), len(a)-len(b), strings.Compare(a, b))
	})
	return c
}

// add indexes the words of text for a section and returns the word count.
func (c *searchIndex) add(section int, text string, weight float64) float64 {
	count := func(stem string) {
		if c.counts[stem] == nil {
			c.counts[stem] = map[int]float64{}
		}
		c.counts[stem][section] += weight
	}
	text = strings.ToLower(text)
	all := wordPattern.FindAllString(text, -1)
	for _, word := range all {
		if c.stems[word] == "" {
			c.stems[word] = stemOf(word)
		}
		count(c.stems[word])
	}
	for _, name := range compounds(text) {
		count(name)
	}
	return float64(len(all))
}

// addSynonyms indexes the synonyms of a section. Each of their words counts like a word of the
// text, and a query that contains a whole synonym ranks the section higher.
func (c *searchIndex) addSynonyms(section int, synonyms []string) {
	c.add(section, strings.Join(synonyms, " "), 1)
	for _, synonym := range synonyms {
		stems := queryStems(strings.ToLower(synonym))
		c.terms[stems[0]] = append(c.terms[stems[0]], term{section, stems})
	}
}

// idf returns the weight of a stem, which is higher the fewer sections contain it.
func (c *searchIndex) idf(stem string) float64 {
	return math.Log(1 + float64(len(c.sections))/float64(1+len(c.counts[stem])))
}

// score returns the BM25 score of each section that contains any of the stems, and the number of
// stems that it contains.
func (c *searchIndex) score(stems []string) (scores map[int]float64, matched map[int]int) {
	scores, matched = map[int]float64{}, map[int]int{}
	bestTerm := map[int]float64{}
	for _, stem := range stems {
		for i, count := range c.counts[stem] {
			scores[i] += c.idf(stem) * count / (count + 1 + c.lengths[i])
			matched[i]++
		}
		for _, t := range c.terms[stem] {
			if !slices.ContainsFunc(t.stems, func(s string) bool { return !slices.Contains(stems, s) }) {
				weight := 0.0
				for _, s := range t.stems {
					weight += c.idf(s)
				}
				bestTerm[t.section] = max(bestTerm[t.section], weight)
			}
		}
	}
	for i, weight := range bestTerm {
		scores[i] += weight
	}
	return scores, matched
}

// rank orders sections by their scores, which it lowers so that one page does not fill the top of
// the list.
func (c *searchIndex) rank(scores map[int]float64) []int {
	byScore := func(i, j int) int { return cmp.Or(cmp.Compare(scores[j], scores[i]), i-j) }
	ranked, better := slices.SortedFunc(maps.Keys(scores), byScore), map[string]float64{}
	for _, i := range ranked {
		page := c.sections[i].Page
		scores[i] *= math.Pow(repeatPenalty, better[page])
		better[page]++
	}
	slices.SortFunc(ranked, byScore)
	return ranked
}

// search ranks the sections that match a query. A section may lack some of its words, because a
// question rarely uses only the words of its answer.
func (c *searchIndex) search(query string) searchResponse {
	query = strings.Join(strings.Fields(strings.ToValidUTF8(query[:min(len(query), maxQueryLen)], "")), " ")
	response, typed := searchResponse{Query: query}, negations.Replace(strings.ToLower(query))
	phrase := wordPattern.ReplaceAllStringFunc(typed, c.correct)
	if phrase != typed {
		response.Corrected = phrase
	}
	stems := queryStems(phrase)
	names := slices.DeleteFunc(compounds(phrase), func(name string) bool { return c.counts[name] == nil })
	terms := slices.Concat(stems, names)
	scores, matched := c.score(terms)
	maxMatched, maxScore := 0, 0.0
	for i := range scores {
		scores[i] *= c.sections[i].boost(phrase, stems) * math.Sqrt(float64(matched[i])/float64(len(terms)))
		maxMatched, maxScore = max(maxMatched, matched[i]), max(maxScore, scores[i])
	}
	maps.DeleteFunc(scores, func(i int, score float64) bool { return matched[i] < maxMatched && score < maxScore/3 })
	ranked := c.rank(scores)
	response.Partial, response.Total = maxMatched < len(stems), len(ranked)
	for _, i := range ranked[:min(len(ranked), maxResults)] {
		response.Results = append(response.Results, result{c.sections[i], c.excerpt(c.sections[i].text, stems)})
	}
	return response
}

// correct replaces a word that is not in the documentation with the most frequent word that starts
// with it, or with a similarly spelled word that has the same first letter.
func (c *searchIndex) correct(word string) string {
	if c.counts[stemOf(word)] != nil || isStopWord(word) || len(word) < 4 {
		return word
	}
	if i := slices.IndexFunc(c.vocabulary, func(k string) bool { return strings.HasPrefix(k, word) }); i >= 0 {
		return c.vocabulary[i]
	}
	candidates := slices.DeleteFunc(slices.Clone(c.vocabulary), func(k string) bool { return k[0] != word[0] })
	return cmp.Or(suggest.Closest(word, candidates), word)
}

// queryStems returns the stems of a query. Stop words such as "how" and "the" are used only if
// there are no others.
func queryStems(query string) (stems []string) {
	all := wordPattern.FindAllString(query, -1)
	if significant := slices.DeleteFunc(slices.Clone(all), isStopWord); len(significant) > 0 {
		all = significant
	}
	for _, word := range all {
		stems = append(stems, stemOf(word))
	}
	slices.Sort(stems)
	return slices.Compact(stems)
}

// boost returns a score multiplier for matches that per-word scoring misses: the title of the
// section or its page matches the query, or the section contains the query verbatim.
func (s section) boost(phrase string, stems []string) float64 {
	factor := 1.0
	heading := strings.ToLower(cmp.Or(s.Heading, s.Page))
	switch name := strings.Trim(phrase, `-=@()"`); {
	case slices.Equal(queryStems(strings.TrimPrefix(heading, "coflux ")), stems):
		if factor = 2; strings.HasPrefix(heading, "coflux ") { // the query is the name of a command
			factor = 3
		}
	case s.Heading == "" && len(stems) == 1 && slices.Contains(queryStems(heading), stems[0]):
		factor = 1.5
	case wordPattern.FindString(name) != name && strings.Contains(heading+" "+strings.ToLower(s.text), name):
		factor = 1.5
	}
	if s.Heading == "" { // a question is more often about a page's subject than about a detail
		factor *= 1.2
	}
	if s.reference {
		factor *= 0.55
	}
	return factor
}

// excerpt returns the first passage of text that contains the most stems.
func (c *searchIndex) excerpt(text string, stems []string) (fragments []fragment) {
	spans := wordPattern.FindAllStringIndex(text, -1)
	stemIndexes := make([]int, len(spans)) // for each word, its index in stems, or -1
	for i, p := range spans {
		stemIndexes[i] = slices.Index(stems, c.stems[strings.ToLower(text[p[0]:p[1]])])
	}
	first, maxMatched := 0, 0
	for i := range stemIndexes {
		if stemIndexes[i] < 0 {
			continue
		}
		start, distinct := max(0, i-excerptWords/3), map[int]bool{}
		for _, stem := range stemIndexes[start:min(len(stemIndexes), start+excerptWords)] {
			if stem >= 0 {
				distinct[stem] = true
			}
		}
		if len(distinct) > maxMatched {
			first, maxMatched = start, len(distinct)
		}
	}
	pos, last := 0, min(len(spans), first+excerptWords)
	if first > 0 {
		pos = strings.LastIndexByte(text[:spans[first][0]], ' ') + 1
		fragments = append(fragments, fragment{Text: "… "})
	}
	for i := first; i < last; i++ {
		if p := spans[i]; stemIndexes[i] >= 0 {
			fragments = append(fragments, fragment{Text: text[pos:p[0]]}, fragment{text[p[0]:p[1]], true})
			pos = p[1]
		}
	}
	if last < len(spans) {
		return append(fragments, fragment{Text: text[pos:spans[last-1][1]] + " …"})
	}
	return append(fragments, fragment{Text: text[pos:]})
}
