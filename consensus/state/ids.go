package state

import (
	"strconv"
	"strings"
)

// StepID identifies a step by run ID and number, written `R:3`.
type StepID struct {
	Run    string
	Number int
}

// ExecutionID identifies one attempt of a step, written `R:3:1`.
type ExecutionID struct {
	Run     string
	Step    int
	Attempt int
}

func (id StepID) String() string { return id.Run + ":" + strconv.Itoa(id.Number) }

func (id ExecutionID) String() string {
	return id.Run + ":" + strconv.Itoa(id.Step) + ":" + strconv.Itoa(id.Attempt)
}

// StepID returns the ID of the step that the execution is an attempt of.
func (id ExecutionID) StepID() StepID { return StepID{Run: id.Run, Number: id.Step} }

// IsZero reports whether the ID is unset.
func (id ExecutionID) IsZero() bool { return id.Run == "" }

// ParseStepID parses an ID of the form `R:3`. ok is false for anything else.
func ParseStepID(s string) (id StepID, ok bool) {
	run, rest, found := strings.Cut(s, ":")
	n, valid := parsePositive(rest)
	if !found || run == "" || !valid {
		return StepID{}, false
	}
	return StepID{Run: run, Number: n}, true
}

// ParseExecutionID parses an ID of the form `R:3:1`. ok is false for anything else.
func ParseExecutionID(s string) (id ExecutionID, ok bool) {
	i := strings.LastIndexByte(s, ':')
	if i < 0 {
		return ExecutionID{}, false
	}
	step, ok := ParseStepID(s[:i])
	n, valid := parsePositive(s[i+1:])
	if !ok || !valid {
		return ExecutionID{}, false
	}
	return ExecutionID{Run: step.Run, Step: step.Number, Attempt: n}, true
}

// parsePositive parses a number from 1 to 2^31-1, written without a sign or leading zeros.
func parsePositive(s string) (int, bool) {
	if s == "" || len(s) > 10 || s[0] == '0' {
		return 0, false
	}
	n, err := strconv.ParseInt(s, 10, 32)
	return int(n), err == nil && n > 0
}

// ExtractRunID returns the run ID within the ID of an execution, step, input or run.
func ExtractRunID(id string) string {
	if i := strings.IndexAny(id, ":/"); i >= 0 {
		return id[:i]
	}
	return id
}

// LockHandle returns the handle of the lock that an attempt of a run's workflow acquires with the
// given request, written `R/lock/1/4`.
func LockHandle(e ExecutionID, request int64) string {
	return e.Run + "/lock/" + strconv.Itoa(e.Attempt) + "/" + strconv.FormatInt(request, 10)
}

// IsLockHandle reports whether handle has the form that LockHandle returns.
func IsLockHandle(handle string) bool {
	return strings.HasPrefix(handle[len(ExtractRunID(handle)):], "/lock/")
}
