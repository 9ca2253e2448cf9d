package core

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxLimitNameBytes is the maximum length of a limit name, in bytes.
const maxLimitNameBytes = 200

// CheckLimit returns an error if the name or the limit is invalid.
func CheckLimit(name string, concurrency int, rate *state.Rate) error {
	switch {
	case name == "" || len(name) > maxLimitNameBytes || strings.ContainsFunc(name, unicode.IsControl):
		return Refuse(CodeBadRequest,
			"a limit name must be 1 to %d characters long and contain no line breaks", maxLimitNameBytes)
	case concurrency < 0:
		return Refuse(CodeBadRequest,
			"a limit must be 0 or more, not %d: a limit of 0 blocks all work that needs %s", concurrency, name)
	}
	return CheckRate(rate)
}

// periods lists the units of rates, longest first, with their lengths in milliseconds.
var periods = []struct {
	letter, word string
	ms           int64
}{{"d", "day", 86_400_000}, {"h", "hour", 3_600_000}, {"m", "minute", 60_000}, {"s", "second", 1000}}

// ratePattern matches a rate such as 10/m or 100/15m.
var ratePattern = regexp.MustCompile(`^([1-9][0-9]{0,6})/([1-9][0-9]{0,4})?([smhd])$`)

// maxPeriod is the longest period of a rate, in milliseconds.
const maxPeriod = 31 * 86_400_000

// ParseRate parses a rate such as 10/m.
func ParseRate(text string) (*state.Rate, error) {
	parts := ratePattern.FindStringSubmatch(text)
	if parts == nil {
		return nil, Refuse(CodeBadRequest, "%q is not a valid rate: use a count and a period, such as 10/m or 100/15m. The units are s, m, h and d", text)
	}
	r := &state.Rate{}
	r.Count, _ = strconv.Atoi(parts[1])
	n, _ := strconv.ParseInt(cmp.Or(parts[2], "1"), 10, 64)
	for _, p := range periods {
		if p.letter == parts[3] {
			r.Period = n * p.ms
		}
	}
	return r, CheckRate(r)
}

// CheckRate returns an error if a rate is invalid. A nil rate means no rate limit and is valid.
func CheckRate(r *state.Rate) error {
	switch {
	case r == nil:
	case r.Count < 1:
		return Refuse(CodeBadRequest, "a rate must allow at least one start: to stop all starts, set the limit to 0")
	case r.Period < 1000 || r.Period > maxPeriod:
		return Refuse(CodeBadRequest, "a rate's period must be between one second and 31 days")
	}
	return nil
}

// FormatRate formats a rate in the syntax that ParseRate accepts. It returns "" for nil.
func FormatRate(r *state.Rate) string {
	if r == nil {
		return ""
	}
	n, letter, _ := SplitPeriod(r)
	if n == 1 {
		return fmt.Sprintf("%d/%s", r.Count, letter)
	}
	return fmt.Sprintf("%d/%d%s", r.Count, n, letter)
}

func SplitPeriod(r *state.Rate) (n int64, letter, word string) {
	for _, p := range periods {
		if n = r.Period / p.ms; r.Period%p.ms == 0 {
			return n, p.letter, p.word
		}
	}
	return n, "s", "second"
}
