package schema

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlclark/regexp2"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Go's regular expressions match in bounded time, but do not support lookaround. JSON Schema allows
// it, and pydantic 2.12 and 2.13 emit it for every Decimal. Such patterns are matched by a
// backtracking engine with a timeout. It must stay at major version 1: version 2 reads \A, \Z and
// \p{L}, which Python programs use, as literal characters.

// lookaroundTimeout is how long one match of such a pattern may take.
const lookaroundTimeout = 200 * time.Millisecond

// hasLookaround reports whether a pattern contains a lookahead or lookbehind.
func hasLookaround(pattern string) bool {
	for _, opener := range []string{"(?=", "(?!", "(?<=", "(?<!"} {
		if strings.Contains(pattern, opener) {
			return true
		}
	}
	return false
}

// lookaroundPattern is a pattern that uses lookaround.
type lookaroundPattern struct {
	*regexp2.Regexp
	limits *limits
}

var _ jsonschema.Regexp = lookaroundPattern{}

func newLookaroundPattern(pattern string, l *limits) (jsonschema.Regexp, error) {
	p, err := regexp2.Compile(pattern, regexp2.ECMAScript)
	if err != nil {
		return nil, fmt.Errorf("%s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	p.MatchTimeout = lookaroundTimeout
	return lookaroundPattern{p, l}, nil
}

// MatchString panics to abort the check if the match takes too long, like
// countedPattern.MatchString.
func (p lookaroundPattern) MatchString(text string) bool {
	matches, err := p.Regexp.MatchString(text)
	if err != nil || p.limits.abandoned.Load() {
		panic(errTooLong)
	}
	return matches
}
