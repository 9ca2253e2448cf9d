package escape

import (
	"slices"
	"testing"
)

func TestOnlyColorCodesAreInterpreted(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]string{
		"plain":                                {"plain", "plain"},
		"\x1b[36msales\x1b[0m low":             {"sales low", "\x1b[36msales\x1b[0m low\x1b[0m"},
		"\x1b[1;38;5;9mred":                    {"red", "\x1b[1;38;5;9mred\x1b[0m"},
		"\x1b[2J\x1b]0;title\a":                {"\x1b[2J\x1b]0;title\a", `\x1b[2J\x1b]0;title\x07`},
		"\x1b[31mred\x1b[2Jgone\u202e\x1b[39m": {"red\x1b[2Jgone\u202e", "\x1b[31mred\\x1b[2Jgone\\u{202e}\x1b[39m\x1b[0m"},
	} {
		if got := [2]string{Plain(text), Colored(text)}; got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestParts(t *testing.T) {
	t.Parallel()
	want := []Part{{"", "a "}, {"1", "b"}, {"1;31", "c"}, {"", "d"}}
	if got := Parts("a \x1b[1mb\x1b[31mc\x1b[0md\x1b[m"); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
