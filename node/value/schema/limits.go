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
	// patience is how long a check may take: schemas can be written that take for ever.
	patience = 5 * time.Second
	// maxPattern is how many instructions a pattern of a schema may have.
	maxPattern = 5000
	// maxSteps is how many steps all patterns together may take in one check, which is less than a second.
	maxSteps = 50_000_000
)

// ErrBusy means that nothing was checked, because too many checks were going on: it can be tried again.
var ErrBusy = errors.New("this node is busy with checking other answers")

// errTooLong is a refusal before the work, not after it.
var errTooLong = errors.New("the text is too long to be checked against the patterns of the schema")

// limits are those of one check.
type limits struct {
	over  atomic.Bool  // the caller no longer waits
	steps atomic.Int64 // that its patterns have taken
}

// pattern compiles a pattern whose matches count.
func (l *limits) pattern(text string) (jsonschema.Regexp, error) {
	if looksAround(text) {
		return newLooking(text, l)
	}
	p, err := regex.Compile(text, maxPattern)
	if err != nil {
		return nil, err
	}
	return counted{p, l}, nil
}

type counted struct {
	*regex.Pattern
	limits *limits
}

// MatchString ends the check by a panic if it would take too much, as the library knows no other way.
func (c counted) MatchString(text string) bool {
	if c.limits.steps.Add(c.Steps(text)) > maxSteps {
		panic(errTooLong)
	}
	return c.Match(text, c.limits.over.Load)
}

// checking bounds the checks that go on at once.
var checking = make(chan struct{}, 4)

// within does a check in bounded time. A panic of the library is its error.
func within(limit time.Duration, check func(*limits) error) error {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case checking <- struct{}{}:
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
				done <- fmt.Errorf("the schema cannot be used: %v", p)
			}
			<-checking
		}()
		done <- check(l)
	}()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		l.over.Store(true)
		return fmt.Errorf("the check against the schema took longer than %s", limit)
	}
}
