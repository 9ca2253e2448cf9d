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
)

// wordPattern matches runs of letters and digits, so that "process" also matches reuse_process, and
// "dir" matches --data-dir.
var wordPattern = regexp.MustCompile(`[\pL\pN]+`)

// section is the text from one heading to the next. It is the unit of search results.
type section struct {
	Page, Heading string // Heading is empty for the text below the title of the page
	URL           string
	text          string
	summary       string // the page's summary in the table of contents; first section only
	reference     bool   // generated from the code; guides rank higher when the scores are equal
}

// searchIndex finds sections by their words and ranks them with BM25.
type searchIndex struct {
	sections   []section
	lengths    []float64                  // of each section, where 1 is the average
	counts     map[string]map[int]float64 // by stem and section; words of headings count several times
	stems      map[string]string          // maps every word of the documentation to its stem
	vocabulary []string                   // the keys of stems, most frequent first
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
	c := &searchIndex{sections: sections, counts: map[string]map[int]float64{}, stems: map[string]string{}}
	total := 0.0
	for i, s := range sections {
		length := c.add(i, s.text, 1)
		c.add(i, cmp.Or(s.Heading, s.Page), 8)
		c.add(i, s.summary, 4)
		c.add(i, s.Page, 2)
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
	all := wordPattern.FindAllString(strings.ToLower(text), -1)
	for _, word := range all {
		if c.stems[word] == "" {
			c.stems[word] = english.Stem(word, true)
		}
		stem := c.stems[word]
		if c.counts[stem] == nil {
			c.counts[stem] = map[int]float64{}
		}
		c.counts[stem][section] += weight
	}
	return float64(len(all))
}

// search returns the sections that contain all words of a query. If there are none, it returns the
// sections that contain the most query words.
func (c *searchIndex) search(query string) searchResponse {
	query = strings.Join(strings.Fields(strings.ToValidUTF8(query[:min(len(query), maxQueryLen)], "")), " ")
	response := searchResponse{Query: query}
	phrase := wordPattern.ReplaceAllStringFunc(strings.ToLower(query), c.correct)
	if phrase != strings.ToLower(query) {
		response.Corrected = phrase
	}
	stems := queryStems(phrase)
	scores, matched := map[int]float64{}, map[int]int{}
	maxMatched := 0
	for _, stem := range stems {
		idf := math.Log(1 + float64(len(c.sections))/float64(1+len(c.counts[stem])))
		for i, count := range c.counts[stem] {
			scores[i] += idf * count / (count + 1 + c.lengths[i])
			matched[i]++
			maxMatched = max(maxMatched, matched[i])
		}
	}
	maps.DeleteFunc(scores, func(i int, _ float64) bool { return matched[i] < maxMatched })
	for i := range scores {
		scores[i] *= c.sections[i].boost(phrase, stems)
	}
	ranked := slices.SortedFunc(maps.Keys(scores), func(i, j int) int { return cmp.Or(cmp.Compare(scores[j], scores[i]), i-j) })
	response.Partial, response.Total = maxMatched < len(stems), len(ranked)
	for _, i := range ranked[:min(len(ranked), maxResults)] {
		response.Results = append(response.Results, result{c.sections[i], c.excerpt(c.sections[i].text, stems)})
	}
	return response
}

// correct replaces a word that is not in the documentation with the most frequent word that starts
// with it, or with a similarly spelled word.
func (c *searchIndex) correct(word string) string {
	if c.counts[english.Stem(word, true)] != nil || english.IsStopWord(word) || len(word) < 4 {
		return word
	}
	if i := slices.IndexFunc(c.vocabulary, func(k string) bool { return strings.HasPrefix(k, word) }); i >= 0 {
		return c.vocabulary[i]
	}
	return cmp.Or(suggest.Closest(word, c.vocabulary), word)
}

// queryStems returns the stems of a query. Stop words such as "how" and "the" are used only if
// there are no others.
func queryStems(query string) (stems []string) {
	all := wordPattern.FindAllString(query, -1)
	if significant := slices.DeleteFunc(slices.Clone(all), english.IsStopWord); len(significant) > 0 {
		all = significant
	}
	for _, word := range all {
		stems = append(stems, english.Stem(word, true))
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
