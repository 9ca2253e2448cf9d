package deploy

import "testing"

func TestKeepsChange(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, before, repaired, next string
		want                         bool
	}{
		{"copied", "a\nb\n", "a\nc\n", "a\nc\n", true},
		{"copied, with other edits", "a\nb\n", "a\nc\n", "x\r\n\r\nc\r\n", true},
		{"reverted", "a\nb\n", "a\nc\n", "a\nb\n", false},
		{"reverted, with other edits", "a\nb\n", "a\nc\n", "x\nb\n", false},
		{"removed line restored", "a\nb\n", "a\n", "a\nb\nx\n", false},
		{"line order restored", "a\nb\n", "b\na\n", "a\nb\n", false},
		{"a new file is missing", "", "a\n", "", false},
	} {
		if got := keepsChange(tt.before, tt.repaired, tt.next); got != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}
