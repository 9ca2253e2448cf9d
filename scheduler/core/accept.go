package core

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A user can accept the one difference that an error has shown. Its ID names what was recorded and
// hashes the new call, so it allows no other call, whatever the code is by then.

// maxAccepted is the maximum number of accepted differences per run.
const maxAccepted = 1000

var differenceIDPattern = regexp.MustCompile(`^i?\d{1,9}-[0-9a-f]{10}$`)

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

// acceptDifferences adds the IDs of differences to a run.
func (d *Decision) acceptDifferences(run state.Run, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	for _, id := range ids {
		if !differenceIDPattern.MatchString(id) {
			return &Error{Code: CodeBadRequest, Message: strconv.Quote(id) + " is not the ID of a difference", Hint: "copy the command from the error with which the run has stopped"}
		}
	}
	switch run.Accepted = slices.Compact(slices.Sorted(slices.Values(slices.Concat(run.Accepted, ids)))); {
	case !run.Durable:
		return Refuse(CodeBadRequest, "run %s is not durable, so a rerun has no difference to accept", run.ID)
	case len(run.Accepted) > maxAccepted:
		return &Error{Code: CodeTooLarge, Message: fmt.Sprintf("a run can accept at most %d differences one by one", maxAccepted), Hint: "--accept-changes accepts all of them"}
	}
	d.Put(&run)
	return nil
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
