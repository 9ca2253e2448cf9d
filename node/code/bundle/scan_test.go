package bundle

import (
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// The scanners find what the slower regular expressions do.
func TestScannersMatchPatterns(t *testing.T) {
	t.Parallel()
	literal := regexp.MustCompile(`(?s)""".*?"""|'''.*?'''|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|#[^\n]*`)
	parts := strings.Split("\"|'|\"\"\"|'''|#|\\|\n|\n|é|a|, | |;|:|(|)|import |import (|from a ", "|")
	random := rand.New(rand.NewPCG(1, 2))
	imports := func(code string) (names []string) {
		for _, m := range importStatement.FindAllStringSubmatch(code, -1) {
			names = append(names, m[1:]...)
		}
		return names
	}
	for range 10_000 {
		var b strings.Builder
		for range random.IntN(16) {
			b.WriteString(parts[random.IntN(len(parts))])
		}
		code := b.String()
		want := literal.ReplaceAllString(code, "_")
		if got := replaceStrings(code, "_"); got != want {
			t.Fatalf("%q: got %q, want %q", code, got, want)
		}
		if got := imports(importLines(code)); !reflect.DeepEqual(got, imports(code)) {
			t.Fatalf("%q: got %q, want %q", code, got, imports(code))
		}
	}
}
