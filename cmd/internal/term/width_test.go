package term

import "testing"

func TestWidth(t *testing.T) {
	t.Parallel()
	const family = "👩\u200d👩\u200d👧"
	for text, want := range map[string]int{"": 0, "e\u0301": 1, "山田": 4, "✓…─": 3, "🇩🇪": 2, "👍🏽": 2, family: 2} {
		if got := Width(text); got != want {
			t.Errorf("Width(%q) = %d, want %d", text, got, want)
		}
	}
	for text, want := range map[string]string{"abc": "abc", "abcd": "ab…", "a山田": "a…", family + "ab": family + "…"} {
		if got := Truncate(text, 3); got != want {
			t.Errorf("Truncate(%q, 3) = %q, want %q", text, got, want)
		}
	}
}
