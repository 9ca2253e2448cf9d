package docs

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/text"
)

// This file provides the documentation to programs that have no node.

// Page is an entry in the table of contents.
type Page struct {
	Name    string `json:"name"`
	Title   string `json:"title"`
	Summary string `json:"summary"`
	Part    string `json:"part"` // the heading under which it is listed
}

// Pages returns the table of contents.
func Pages() (pages []Page) {
	for _, part := range parseContents(newMarkdown()) {
		for _, l := range part.Pages {
			pages = append(pages, Page{Name: l.Name, Title: l.Title, Summary: l.summary, Part: part.Title})
		}
	}
	return pages
}

// Exists reports whether the documentation has a page with this name.
func Exists(name string) bool {
	return name == index || slices.ContainsFunc(Pages(), func(p Page) bool { return p.Name == name })
}

// Markdown returns an existing page or, if id is not empty, its section with that heading,
// including the subsections.
func Markdown(name, id string) (string, error) {
	source := markdownPage(name, "")
	if id == "" {
		return string(source), nil
	}
	var found *ast.Heading
	lineStart := func(h *ast.Heading) int { return bytes.LastIndexByte(source[:h.Lines().At(0).Start], '\n') + 1 }
	for n := newMarkdown().Parser().Parse(text.NewReader(source)).FirstChild(); n != nil; n = n.NextSibling() {
		heading, ok := n.(*ast.Heading)
		if !ok {
			continue
		}
		if found != nil && heading.Level <= found.Level {
			return string(source[lineStart(found) : lineStart(heading)-1]), nil
		}
		if headingID, _ := heading.AttributeString("id"); string(headingID.([]byte)) == id {
			found = heading
		}
	}
	if found == nil {
		return "", fmt.Errorf("page %s has no section #%s", name, id)
	}
	return string(source[lineStart(found):]), nil
}

// SearchResults are the sections that match a query, best first.
type SearchResults struct {
	// Query has its misspelled words corrected if Corrected is set.
	Query     string `json:"query"`
	Corrected bool   `json:"corrected"`
	// Partial reports that no section contains all the words.
	Partial bool `json:"partial"`
	// Total is the number of matching sections, which may be more than Matches has.
	Total   int     `json:"total"`
	Matches []Match `json:"matches"`
}

// Match is a section that a search has found.
type Match struct {
	Section string `json:"section"` // PAGE or PAGE#HEADING
	Title   string `json:"title"`
	Excerpt string `json:"excerpt"`
}

// Search returns the results that a node's search page shows. It builds the index for each call.
func Search(query string) SearchResults {
	markdown := newMarkdown()
	response := newSearchIndex(sections(markdown, parseContents(markdown))).search(query)
	results := SearchResults{Query: response.Query, Partial: response.Partial, Total: response.Total, Matches: []Match{}}
	if response.Corrected != "" {
		results.Query, results.Corrected = response.Corrected, true
	}
	for _, r := range response.Results {
		match := Match{Section: strings.TrimPrefix(r.URL, "./"), Title: r.Page}
		if r.Heading != "" {
			match.Title += ": " + r.Heading
		}
		for _, f := range r.Excerpt {
			match.Excerpt += f.Text
		}
		results.Matches = append(results.Matches, match)
	}
	return results
}
