package truncate

import "testing"

func TestTruncateEnd(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name         string
		f            func(string, int, string) string
		s            string
		n            int
		suffix, want string
	}{
		{"Bytes", Bytes, "abcd", 4, "...", "abcd"},
		{"Bytes", Bytes, "abcde", 4, "...", "abcd..."},
		{"Bytes", Bytes, "äöü", 3, "", "ä"},
		{"Bytes", Bytes, "a\xffbcd", 3, "", "ab"},
		{"Runes", Runes, "", 0, "…", ""},
		{"Runes", Runes, "äöü", 3, "…", "äöü"},
		{"Runes", Runes, "äöü", 2, "…", "äö…"},
		{"FitBytes", FitBytes, "äöü", 6, "…", "äöü"},
		{"FitBytes", FitBytes, "äöüß", 7, "…", "äö…"},
		{"FitBytes", FitBytes, "äöüß", 6, "…", "ä…"},
		{"FitBytes", FitBytes, "\x80\x80\x80\x80\x80", 4, "…", "…"},
		{"FitBytes", FitBytes, "abcd", 1, "…", "…"},
		{"FitRunes", FitRunes, "abcd", 1, "...", "..."},
		{"FitRunes", FitRunes, "äöüß", 4, "...", "äöüß"},
		{"FitRunes", FitRunes, "äöüße", 4, "...", "ä..."},
		{"FitRunes", FitRunes, "äöüße", 4, "…", "äöü…"},
	} {
		if got := test.f(test.s, test.n, test.suffix); got != test.want {
			t.Errorf("%s(%q, %d, %q) = %q, want %q", test.name, test.s, test.n, test.suffix, got, test.want)
		}
	}
}

func TestMiddle(t *testing.T) {
	t.Parallel()
	const s = "äbcdefghiü"
	for n, want := range map[int]string{10: s, 8: "äb…fghiü", 1: "…"} {
		if got := Middle(s, n); got != want {
			t.Errorf("Middle(%q, %d) = %q, want %q", s, n, got, want)
		}
	}
}
