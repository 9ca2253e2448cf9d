package docs

import (
	"strings"
	"testing"
)

// Only the body is markup: no other field of a page can add an element or an attribute.
func TestLayoutEscapesEveryField(t *testing.T) {
	t.Parallel()
	const text = "\"'><x>&%s\x00"
	const escaped = "&#34;&#39;&gt;&lt;x&gt;&amp;%s\uFFFD"
	current := link{Name: text, Title: text}
	other := link{Name: "other" + text, Title: text}
	found := result{
		section: section{Page: text, Heading: text, URL: "javascript:" + text},
		Excerpt: []fragment{{Text: text}, {Text: text, Marked: true}},
	}
	for name, c := range map[string]struct {
		page       page
		wantFields int
		wantMarkup string
	}{
		"an article": {
			page: page{
				Name:     text,
				Title:    text,
				Body:     "<h1>100%</h1>",
				Headings: []link{current},
				Parts:    []part{{Title: text, Pages: []link{current, other}}},
				Previous: &other,
				Next:     &other,
			},
			wantFields: 12,
			wantMarkup: "<h1>100%</h1>",
		},
		"no results": {
			page:       page{Search: searchResponse{Query: text}},
			wantFields: 2,
		},
		"results": {
			page:       page{Search: searchResponse{Query: text, Corrected: text, Results: []result{found}}},
			wantFields: 8,
			wantMarkup: `href="./javascript:`,
		},
	} {
		body := string(c.page.html())
		if strings.Contains(body, "<x>") || strings.Count(body, escaped) != c.wantFields {
			t.Errorf("%s: want %d escaped fields:\n%s", name, c.wantFields, body)
		}
		if !strings.Contains(body, c.wantMarkup) {
			t.Errorf("%s: %s is missing:\n%s", name, c.wantMarkup, body)
		}
	}
}
