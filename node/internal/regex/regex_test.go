package regex

import (
	"strings"
	"testing"
)

func TestCompileLimitsSize(t *testing.T) {
	for _, pattern := range []string{`error|warning`, `(?i)^\w+@\w+\.(com|org)$`, `a{1,300}`, ``} {
		if _, err := Compile(pattern, 1000); err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
	for pattern, want := range map[string]string{
		`((a{1,30}){1,30})$b`: "too large",
		`(`:                   "missing closing ): `(`",
		`a{1,1001}`:           "invalid repeat count",
	} {
		if _, err := Compile(pattern, 1000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", pattern, err, want)
		}
	}
}

func TestMatchStopsOnCancellation(t *testing.T) {
	p, err := Compile(`(a{1,20}){1,20}b$`, 1000)
	if err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("a", 1<<20)
	checks := 0
	if p.Match(long+"b", func() bool { checks++; return checks == 3 }) || checks != 3 {
		t.Errorf("Match continued after cancellation: checked %d times", checks)
	}
	neverCancelled := func() bool { return false }
	prefix := strings.Repeat("é", 1<<12)
	if !p.Match(prefix+"aab", neverCancelled) || p.Match(prefix+"aac", neverCancelled) || !p.Match("ab", neverCancelled) {
		t.Error("a long string is matched differently from a short one")
	}
}

func BenchmarkMatch(b *testing.B) {
	p, err := Compile(`(a{1,20}){1,20}b$`, 1000)
	if err != nil {
		b.Fatal(err)
	}
	text := strings.Repeat("a", 9<<10)
	for b.Loop() {
		p.Match(text, func() bool { return false })
	}
	b.ReportMetric(float64(p.Steps(text))*float64(b.N)/b.Elapsed().Seconds()/1e6, "Msteps/s")
}

func TestLiteral(t *testing.T) {
	for pattern, want := range map[string]string{
		`row 7 `: "row 7 ", `a(?:bcd)+e.*fg`: "bcd", `(?i)error`: "ERROR, folded", `(?i)loss 12345`: "LOSS 12345, folded", `error|warning`: "", `x?`: "", ``: "", `é+<b>`: "<b>", `(late) (?i)x`: "late",
	} {
		p, err := Compile(pattern, 1000)
		if err != nil {
			t.Fatal(err)
		}
		got, fold := p.Literal()
		if fold {
			got += ", folded"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", pattern, got, want)
		}
	}
}
