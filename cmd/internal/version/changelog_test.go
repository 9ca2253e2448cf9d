package version

import (
	"io/fs"
	"strings"
	"testing"
)

func TestEachVersionOpensWithHighlights(t *testing.T) {
	t.Parallel()
	changelog, err := fs.ReadFile(repository, "CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range strings.Split(string(changelog), "\n## ")[1:] {
		heading, body, _ := strings.Cut(entry, "\n")
		highlights, found := strings.CutPrefix(body, "\n### Highlights\n")
		highlights, _, _ = strings.Cut(highlights, "\n### ")
		if count := strings.Count(highlights, "\n* "); !found || count == 0 || count > 5 {
			t.Errorf("%s must open with one to five highlights", heading)
		}
	}
}
