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
	longestQuery = 200 // bytes: the search needs no token, so its cost has a limit
	mostResults  = 30
	excerptWords = 36
)

// words are runs of letters and digits, so that "process" also finds reuse_process, and "dir" finds --data-dir.
var words = regexp.MustCompile(`[\pL\pN]+`)

// section is the text from one heading to the next. It is what a search finds.
type section struct {
	Page, Heading string // Heading is empty for the text below the title of the page
	Address       string
	text          string
	summary       string // what the table of contents says of the page, for its first section
	reference     bool   // it was written from the code; guides come first if they fit as well
}

// catalogue finds sections by their words. It ranks them with BM25.
type catalogue struct {
	sections []section
	lengths  []float64                  // of each section, where 1 is the average
	counts   map[string]map[int]float64 // by stem and section; words of headings count several times
	stems    map[string]string          // of all words of the documentation
	known    []string                   // these words, the commonest first
}

// answer is what the page of a search shows.
type answer struct {
	Query     string
	Corrected string // the query with the words that were probably meant, if it has unknown ones
	Partial   bool   // no section has all words
	Total     int
	Results   []result
}

type result struct {
	section
	Excerpt []piece
}

// piece is a part of an excerpt.
type piece struct {
	Text   string
	Marked bool
}

func newCatalogue(sections []section) *catalogue {
	c := &catalogue{sections: sections, counts: map[string]map[int]float64{}, stems: map[string]string{}}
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
	c.known = slices.SortedFunc(maps.Keys(c.stems), func(a, b string) int {
		return cmp.Or(len(c.counts[c.stems[b]])-len(c.counts[c.stems[a]]), len(a)-len(b), strings.Compare(a, b))
	})
	return c
}

// add counts the words of a text for a section, and says how many there are.
func (c *catalogue) add(section int, text string, weight float64) float64 {
	all := words.FindAllString(strings.ToLower(text), -1)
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

// search finds the sections that have all words of a query, or else as many of them as any section has.
func (c *catalogue) search(query string) answer {
	query = strings.Join(strings.Fields(strings.ToValidUTF8(query[:min(len(query), longestQuery)], "")), " ")
	a := answer{Query: query}
	phrase := words.ReplaceAllStringFunc(strings.ToLower(query), c.meant)
	if phrase != strings.ToLower(query) {
		a.Corrected = phrase
	}
	stems := wanted(phrase)
	scores, matched := map[int]float64{}, map[int]int{}
	most := 0
	for _, stem := range stems {
		rarity := math.Log(1 + float64(len(c.sections))/float64(1+len(c.counts[stem])))
		for i, count := range c.counts[stem] {
			scores[i] += rarity * count / (count + 1 + c.lengths[i])
			matched[i]++
			most = max(most, matched[i])
		}
	}
	maps.DeleteFunc(scores, func(i int, _ float64) bool { return matched[i] < most })
	for i := range scores {
		scores[i] *= c.sections[i].advantage(phrase, stems)
	}
	ranked := slices.SortedFunc(maps.Keys(scores), func(i, j int) int { return cmp.Or(cmp.Compare(scores[j], scores[i]), i-j) })
	a.Partial, a.Total = most < len(stems), len(ranked)
	for _, i := range ranked[:min(len(ranked), mostResults)] {
		a.Results = append(a.Results, result{c.sections[i], c.excerpt(c.sections[i].text, stems)})
	}
	return a
}

// meant replaces a word that the documentation does not have by the commonest one that begins with it, or by one that is spelt nearly the same.
func (c *catalogue) meant(word string) string {
	if c.counts[english.Stem(word, true)] != nil || english.IsStopWord(word) || len(word) < 4 {
		return word
	}
	if i := slices.IndexFunc(c.known, func(k string) bool { return strings.HasPrefix(k, word) }); i >= 0 {
		return c.known[i]
	}
	return cmp.Or(suggest.Closest(word, c.known), word)
}

// wanted are the stems of a query. Words such as "how" and "the" count only if it has no others.
func wanted(query string) (stems []string) {
	all := words.FindAllString(query, -1)
	if telling := slices.DeleteFunc(slices.Clone(all), english.IsStopWord); len(telling) > 0 {
		all = telling
	}
	for _, word := range all {
		stems = append(stems, english.Stem(word, true))
	}
	slices.Sort(stems)
	return slices.Compact(stems)
}

// advantage is the factor for what the single words do not show: the section or its page is called like the query, or has it as it was typed.
func (s section) advantage(phrase string, stems []string) float64 {
	factor := 1.0
	heading := strings.ToLower(cmp.Or(s.Heading, s.Page))
	switch name := strings.Trim(phrase, `-=@()"`); {
	case slices.Equal(wanted(strings.TrimPrefix(heading, "coflux ")), stems):
		if factor = 2; strings.HasPrefix(heading, "coflux ") { // the query is the name of a command
			factor = 3
		}
	case s.Heading == "" && len(stems) == 1 && slices.Contains(wanted(heading), stems[0]):
		factor = 1.5
	case words.FindString(name) != name && strings.Contains(heading+" "+strings.ToLower(s.text), name):
		factor = 1.5
	}
	if s.reference {
		factor *= 0.55
	}
	return factor
}

// excerpt is the first passage of a text that has as many of the stems as any other.
func (c *catalogue) excerpt(text string, stems []string) (pieces []piece) {
	places := words.FindAllStringIndex(text, -1)
	found := make([]int, len(places)) // for each word, its place among the stems, or -1
	for i, p := range places {
		found[i] = slices.Index(stems, c.stems[strings.ToLower(text[p[0]:p[1]])])
	}
	first, most := 0, 0
	for i := range found {
		if found[i] < 0 {
			continue
		}
		start, kinds := max(0, i-excerptWords/3), map[int]bool{}
		for _, stem := range found[start:min(len(found), start+excerptWords)] {
			if stem >= 0 {
				kinds[stem] = true
			}
		}
		if len(kinds) > most {
			first, most = start, len(kinds)
		}
	}
	at, last := 0, min(len(places), first+excerptWords)
	if first > 0 {
		at = strings.LastIndexByte(text[:places[first][0]], ' ') + 1
		pieces = append(pieces, piece{Text: "… "})
	}
	for i := first; i < last; i++ {
		if p := places[i]; found[i] >= 0 {
			pieces = append(pieces, piece{Text: text[at:p[0]]}, piece{text[p[0]:p[1]], true})
			at = p[1]
		}
	}
	if last < len(places) {
		return append(pieces, piece{Text: text[at:places[last-1][1]] + " …"})
	}
	return append(pieces, piece{Text: text[at:]})
}
