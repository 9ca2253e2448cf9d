package query

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The error of a strict run that has stopped is stored as text, with the commands that continue it.
// A decision for many runs follows the command in each of their errors.

// Stop holds the choices that the error of a stopped run offers.
type Stop struct {
	// Shared identifies the difference in all runs that have it. If it is "", so are the others.
	Shared string
	// Accept is the ID of the difference in this run.
	Accept string
	// Reuse is the earlier step, or "" if it cannot be reused.
	Reuse string
}

// The patterns end at the end of a line, where no argument of a call can be.
var (
	sharedAdvice   = regexp.MustCompile(`(?m)'coflux failures retry --accept (D[0-9a-f]{10})'\.$`)
	rollbackAdvice = regexp.MustCompile(`(?m)'coflux failures retry --accept (D[0-9a-f]{10}) --repeat-steps'\.$`)
	acceptAdvice   = regexp.MustCompile(`(?m)'coflux runs rerun --accept (\S+) R\w+'\.$`)
	reuseAdvice    = regexp.MustCompile(`(?m)'coflux runs rerun --reuse (\S+) R\w+'\.$`)
	endEarlyAdvice = regexp.MustCompile(`(?m)^To let it end early, run '`)
	sharedID       = regexp.MustCompile(`^D[0-9a-f]{10}$`)
)

// SharedDifferenceID returns the ID of a difference, given properties that do not depend on its run.
func SharedDifferenceID(properties ...any) string {
	return fmt.Sprintf("D%.5x", sha256.Sum256(fmt.Appendln(nil, properties...)))
}

// IsSharedDifferenceID reports whether id has the form of a SharedDifferenceID.
func IsSharedDifferenceID(id string) bool { return sharedID.MatchString(id) }

// StopOf returns the choices in a result. They are empty unless a strict run has stopped with it.
func StopOf(r *state.Result) Stop {
	if id := lastAdvice(r, rollbackAdvice); id != "" {
		return Stop{Shared: id, Accept: id, Reuse: id}
	}
	stop := Stop{Shared: lastAdvice(r, sharedAdvice), Accept: lastAdvice(r, acceptAdvice), Reuse: OfferedReuse(r)}
	if stop.Shared == "" || stop.Accept == "" {
		return Stop{}
	}
	return stop
}

// OfferedReuse returns the step that the error of a stopped run suggests reusing, or "". Unlike StopOf,
// it also reads the errors of unchanged code.
func OfferedReuse(r *state.Result) string { return lastAdvice(r, reuseAdvice) }

func lastAdvice(r *state.Result, pattern *regexp.Regexp) (found string) {
	if r.Error == nil || !strings.HasSuffix(r.Error.Type, ErrorNondeterminism) {
		return ""
	}
	for _, match := range pattern.FindAllStringSubmatch(r.Error.Message, -1) {
		found = match[1]
	}
	return found
}

// HasReturnedEarly reports whether a result, which may be nil, is the stop of a function that has
// returned before it had made its recorded calls.
func HasReturnedEarly(r *state.Result) bool {
	return r != nil && r.Error != nil && r.Error.Type == ErrorNondeterminism && endEarlyAdvice.MatchString(r.Error.Message)
}

// IsAtBadResult reports whether the run has stopped at a result of a bad version. All choices are then the
// ID of the rollback.
func (s Stop) IsAtBadResult() bool { return s.Shared != "" && s.Accept == s.Shared }

// BoundReuse returns an entry of Execution.Reuse that applies only to the call that the error shows.
func (s Stop) BoundReuse() string {
	_, hash := SplitDifferenceID(s.Accept)
	return s.Reuse + "@" + hash
}

// SplitReuse returns the step in an entry of Execution.Reuse, and the NewCallHash of the call to which
// it is bound, or "".
func SplitReuse(entry string) (step, newCallHash string) {
	step, newCallHash, _ = strings.Cut(entry, "@")
	return step, newCallHash
}

func HasFailedWithoutKey(v *state.View, id state.StepID) bool {
	outcome := Outcome(v, v.LatestAttempt(id).ID())
	return outcome != nil && outcome.Type != state.ResultValue && !HasReadKey(v, id)
}

// ResumesForReuse reports whether a step has to finish before a call can get its result, because a new
// step would repeat the calls that it has made.
func ResumesForReuse(v *state.View, id state.StepID) bool {
	return HasFailedWithoutKey(v, id) && slices.ContainsFunc(EffectsOf(v, v.Step(id)), func(e Effect) bool { return e.ID() != id })
}

// ReusedStep returns the step that has run in place of another by a user's decision, or nil. It may
// have been unfinished then, and have failed since.
func ReusedStep(v *state.View, id state.StepID) (reused *state.Step) {
	for s := v.Step(id); s != nil && s.Reuses != 0; s = reused {
		first := v.Execution(state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1})
		if first == nil || first.Result == nil || first.Result.Type != state.ResultCached {
			break
		}
		linked, _ := state.ParseExecutionID(first.Result.Link)
		if linked.StepID() != (state.StepID{Run: s.Run, Number: s.Reuses}) { // a hit in the cache
			break
		}
		reused = v.Step(linked.StepID())
	}
	return reused
}

// DifferenceID returns the ID of a difference. recorded is the number of the earlier step, "i" and
// the number of an input, or "0" if the caller has not made the earlier call itself.
func DifferenceID(recorded, newCallHash string) string { return recorded + "-" + newCallHash }

// SplitDifferenceID returns the arguments of DifferenceID.
func SplitDifferenceID(id string) (recorded, newCallHash string) {
	recorded, newCallHash, _ = strings.Cut(id, "-")
	return recorded, newCallHash
}

// NewCallHash returns the hash of a call or an operation. caller is the name of the function that
// makes it, and not its step, which is a new one in each attempt if it has made no other call.
func NewCallHash(caller, identity string) string {
	return fmt.Sprintf("%.5x", sha256.Sum256([]byte(caller+" "+identity)))
}

// AcceptedDifferences returns the IDs that were accepted for a run or for the runs that have called it.
func AcceptedDifferences(v *state.View, run *state.Run) (ids []string) {
	for ; run != nil; run = v.Run(state.ExtractRunID(run.Parent)) {
		if ids = append(ids, run.Accepted...); run.Parent == "" || FirstRunID(run) != "" {
			break
		}
	}
	return ids
}
