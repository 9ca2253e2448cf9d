package preview

import (
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

const (
	// maxCompared is how many bytes of two values Difference compares.
	maxCompared = 1 << 20
	// differenceContext is how many equal bytes Difference shows before the first difference.
	differenceContext = 40
)

// Difference formats two values. If they first differ beyond the length of a preview, it omits their
// common beginning.
func Difference(a, b state.Value) (string, string) {
	x, y := SearchText([]state.Value{a}, maxCompared), SearchText([]state.Value{b}, maxCompared)
	common := 0
	for common < len(x) && common < len(y) && x[common] == y[common] {
		common++
	}
	if x == y || common < MaxBytes-differenceContext {
		return Arguments([]state.Value{a}), Arguments([]state.Value{b})
	}
	start := common - differenceContext
	for !utf8.RuneStart(x[start]) {
		start++
	}
	excerpt := func(text string) string { return truncate.FitBytes("…"+text[start:len(text)-1], MaxBytes, "…") }
	return excerpt(x), excerpt(y)
}
