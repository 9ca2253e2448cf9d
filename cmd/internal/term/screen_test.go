package term

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A long line of a tree wraps with indentation and keeps its styles.
func TestLongLinesWrap(t *testing.T) {
	t.Parallel()
	l := Line{Plain("  "), Red("✗ "), Bold("web/read_page"), Plain(" × 5000"), Dim("  4994 done, 6 failed"), Red("  HTTPError: 404 for this page")}
	var got strings.Builder
	for _, row := range Wrap([]Line{l, {Plain("short")}}, 40) {
		got.WriteString(row.Render(0, false) + "\n")
	}
	want := `  ✗ web/read_page × 5000  4994 done, 6
      failed  HTTPError: 404 for this
      page
short
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Error(diff)
	}
}

func TestScreenTruncatesAndRedraws(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	s := &Screen{Out: &out, Size: func() (int, int) { return 12, 4 }}
	lines := []Line{{Plain("one")}, {Plain("two is too long")}, {Plain("three")}, {Plain("four")}}
	s.Draw(lines)
	if diff := cmp.Diff("\r\x1b[Jone\ntwo is too…\n\x1b[2m… 2 more\x1b[0m\n", out.String()); diff != "" {
		t.Error(diff)
	}
	out.Reset()
	s.Finish(lines)
	if diff := cmp.Diff("\x1b[3A\r\x1b[Jone\ntwo is too long\nthree\nfour\n", out.String()); diff != "" {
		t.Error(diff)
	}
}
