package schema

import (
	"fmt"
	"strings"
	"time"

	"github.com/dlclark/regexp2"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Go's regular expressions match in bounded time, but have no look-around. JSON Schema allows it, and pydantic 2.12 and 2.13 write it for each Decimal. Patterns with it are matched
// by an engine that tries out, and that gives up after a while.

// maxLook is how long one match of such a pattern may take.
const maxLook = 200 * time.Millisecond

// looksAround tells whether a pattern has a look-ahead or look-behind.
func looksAround(text string) bool {
	for _, begin := range []string{"(?=", "(?!", "(?<=", "(?<!"} {
		if strings.Contains(text, begin) {
			return true
		}
	}
	return false
}

// looking is a pattern that looks around.
type looking struct {
	*regexp2.Regexp
	limits *limits
}

var _ jsonschema.Regexp = looking{}

func newLooking(text string, l *limits) (jsonschema.Regexp, error) {
	p, err := regexp2.Compile(text, regexp2.ECMAScript)
	if err != nil {
		return nil, fmt.Errorf("%s", strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	p.MatchTimeout = maxLook
	return looking{p, l}, nil
}

// MatchString ends the check by a panic if it would take too much, as that of counted does.
func (p looking) MatchString(text string) bool {
	matches, err := p.Regexp.MatchString(text)
	if err != nil || p.limits.over.Load() {
		panic(errTooLong)
	}
	return matches
}
