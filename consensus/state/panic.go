package state

import (
	"fmt"
	"runtime/debug"
)

// PanicError is an error that holds a recovered panic.
type PanicError struct {
	Value any
	Stack string // for the log
}

func (p *PanicError) Error() string { return fmt.Sprintf("panic: %v", p.Value) }

// Recover calls f and converts a panic into a *PanicError, so that a bug triggered by one message,
// request or module does not crash the node.
func Recover(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &PanicError{Value: p, Stack: string(debug.Stack())}
		}
	}()
	return f()
}
