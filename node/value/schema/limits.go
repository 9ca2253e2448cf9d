package schema

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/regex"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// checkTimeout limits the duration of a check, because a schema can be written to take forever.
	checkTimeout = 5 * time.Second
	// timeoutPerMiB extends it for a large value, which is decoded during the check.
	timeoutPerMiB = time.Second
	// maxPattern is the maximum number of instructions in a compiled pattern of a schema.
	maxPattern = 5000
	// maxSteps limits the total steps of all patterns in one check. That many steps take less than
	// a second.
	maxSteps = 50_000_000
)

// ErrBusy means that nothing was checked, because too many checks were in progress. The call can be
// retried.
var ErrBusy = errors.New("this node is busy validating other answers")

// errTooLong is reported before an overly expensive match starts, not after it has run.
var errTooLong = errors.New("the string is too long to be matched against the schema's patterns: shorten it, or simplify the patterns")

// limits tracks the budget of one check.
type limits struct {
	abandoned atomic.Bool  // the caller has stopped waiting
	steps     atomic.Int64 // steps taken by its patterns
}

// compilePattern compiles a pattern whose matches count against l.
func (l *limits) compilePattern(pattern string) (jsonschema.Regexp, error) {
	if hasLookaround(pattern) {
		return newLookaroundPattern(pattern, l)
	}
	p, err := regex.Compile(pattern, maxPattern)
	if err != nil {
		return nil, err
	}
	return countedPattern{p, l}, nil
}

type countedPattern struct {
	*regex.Pattern
	limits *limits
}

// MatchString panics to abort the check if the match would exceed the step limit, because the
// library offers no other way.
func (c countedPattern) MatchString(text string) bool {
	if c.limits.steps.Add(c.Steps(text)) > maxSteps {
		panic(errTooLong)
	}
	return c.Match(text, c.limits.abandoned.Load)
}

// checkSlots limits the number of concurrent checks. Large values have their own, so that small ones
// do not wait for them.
var (
	checkSlots      = make(chan struct{}, 4)
	largeCheckSlots = make(chan struct{}, 4)
)

// runWithTimeout runs check with a timeout. It converts a panic in the library to an error.
func runWithTimeout(slots chan struct{}, timeout time.Duration, check func(*limits) error) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case slots <- struct{}{}:
	case <-timer.C:
		return ErrBusy
	}
	done, l := make(chan error, 1), new(limits)
	go func() {
		defer func() {
			switch p := recover(); p {
			case nil:
			case errTooLong:
				done <- errTooLong
			default:
				done <- fmt.Errorf("cannot use the schema: %v", p)
			}
			<-slots
		}()
		done <- check(l)
	}()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		l.abandoned.Store(true)
		return fmt.Errorf("schema validation took longer than %s", timeout)
	}
}
