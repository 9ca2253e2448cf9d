package pipes

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Lines reach the handler whole and in order, however the pipe splits them.
func TestTap(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		splitLongLines bool
		in             []string
		want           []string
	}{
		{"split writes", false, []string{"a", "b\nc\n", "\n", "d"}, []string{"ab", "c", ""}},
		{"unfinished output", true, []string{"ab\nc"}, []string{"ab", "c"}},
		{"long output", true, []string{strings.Repeat("x", 15) + "éé" + "\n"}, []string{strings.Repeat("x", 8), "xxxxxxx", "éé"}},
		{"long message", false, []string{"ok\n", "0123", "45678", "9\n"}, []string{"ok", "(long)", "9"}},
	} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		tp, err := NewTap(r, 8, c.splitLongLines)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		tp.OnLine = func(b []byte) { got = append(got, string(b)) }
		tp.OnLineTooLong = func() { got = append(got, "(long)") }
		for _, s := range c.in {
			if _, err := w.WriteString(s); err != nil {
				t.Fatal(err)
			}
			tp.Drain()
		}
		tp.Finish()
		w.Close()
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
}

// The log line of a progress bar is the last state that it displayed.
func TestVisibleLine(t *testing.T) {
	for line, want := range map[string]string{
		"plain": "plain", "": "", "  ": "  ", "windows\r": "windows", "\r 1%\r 2%": " 2%", "1%\r2%\r": "2%", "\r 50%\r    \r": "", "\r 50%\r    \rdone": "done",
	} {
		if got := string(VisibleLine([]byte(line))); got != want {
			t.Errorf("%q is shown as %q, want %q", line, got, want)
		}
	}
}
