package reference

import "testing"

func TestSentence(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"look at 'coflux queue' first":           "look at `coflux queue` first",
		"read a_b from <stdin>, *not* elsewhere": `read a\_b from &lt;stdin>, \*not\* elsewhere`,
		"with --keep-runs N or COFLUX_HOST":      "with `--keep-runs N` or `COFLUX_HOST`",
		"--arg NAME=VALUE, or -o json":           "`--arg NAME=VALUE`, or `-o json`",
		"Python's own (--max=5)":                 "Python's own (`--max=5`)",
	} {
		if got := Sentence(in); got != want {
			t.Errorf("%q became %q, want %q", in, got, want)
		}
	}
}

func TestProse(t *testing.T) {
	t.Parallel()
	got := Prose("\nStarts it.\n\n  coflux dev\n\nThen stop.\n")
	if want := "Starts it.\n\n```text\ncoflux dev\n```\n\nThen stop.\n"; got != want {
		t.Errorf("got %q", got)
	}
}
