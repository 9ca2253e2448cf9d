package query

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// MaxOnceKeyBytes is the maximum length of a key.
	MaxOnceKeyBytes = 200
	// MaxOnceKeys is the maximum number of keys in a mesh. All nodes keep them in memory.
	MaxOnceKeys = 2_000_000
	// maxOnceValueBytes is the size from which a result is stored only in its run, so that it counts
	// toward the disk limit.
	maxOnceValueBytes = 64 << 10
)

func ShellQuote(word string) string {
	quoted := "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	if strings.HasPrefix(word, "-") {
		return "-- " + quoted
	}
	return quoted
}

// IsSelfContained reports whether a value is small, and refers to no run, file or stream.
func IsSelfContained(v *state.Value) bool {
	size := v.Size + int64(StoredSize(*v))
	for _, r := range v.References {
		if size += r.Size; r.Kind != "fragment" {
			return false
		}
	}
	return size < maxOnceValueBytes && len(v.HeldIDs()) == 0 && len(StreamsIn([]state.Value{*v})) == 0
}

// OnceIdempotencyKey returns the idempotency key of the current generation of a key.
func OnceIdempotencyKey(k *state.OnceKey) string {
	return cmp.Or(k.IdempotencyKey, DeriveKey(k.Workspace, "once "+k.Key))
}

// UndoCommand returns the arguments of coflux that undo a key. They name its generation, because
// an error or a warning may be read after a later call has had its effect.
func UndoCommand(k *state.OnceKey) string {
	if generation := k.UndoableGeneration(); generation > 0 {
		return fmt.Sprintf("once forget --undone --generation %d %s", generation, ShellQuote(k.Key))
	}
	return "once forget --undone " + ShellQuote(k.Key)
}

// HasRefusedCall reports whether a step has made a call that has ended with EffectRefused.
func HasRefusedCall(v *state.View, id state.StepID) bool {
	for e := range v.Attempts(id) {
		for call := range v.Children(e.ID()) {
			if Outcome(v, state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1}).ReasonCode() == state.ReasonEffectRefused ||
				Outcome(v, v.LatestAttempt(call.ID()).ID()).ReasonCode() == state.ReasonEffectRefused {
				return true
			}
		}
	}
	return false
}

// UndoneKey returns the key that e has used, if the generation of e has been undone since.
func UndoneKey(v *state.View, e *state.Execution) *state.OnceKey {
	used := generationOf(v, e)
	if used == nil || Outcome(v, e.ID()).ReasonCode() == state.ReasonEffectRefused {
		return nil
	}
	if k := v.OnceKey(e.Workspace, used.Key); k != nil && used.Number <= k.LastUndone {
		return k
	}
	return nil
}

// generationOf returns the generation that e has claimed, or whose outcome it has, or nil.
func generationOf(v *state.View, e *state.Execution) *state.OnceGeneration {
	if e.Facts != nil && e.Facts.Once != nil {
		return e.Facts.Once
	}
	if last := Last(v, e.ID()); last != nil && last.Facts != nil {
		return last.Facts.Once
	}
	return nil
}

// IsWithin reports whether a step is another step, or one of its descendants.
func IsWithin(v *state.View, step, ancestor state.StepID) bool {
	for depth := 0; step != ancestor; depth++ {
		parent := ParentOf(v, step)
		if parent == nil || depth == MaxCallers {
			return false
		}
		step = parent.ID().StepID()
	}
	return true
}

// HasWindowEnded reports whether a key was sent, and must not be sent again at a log time. That includes
// a key whose first try is not recorded.
func HasWindowEnded(k *state.OnceKey, now int64) bool {
	return k.Window > 0 && k.SentEarlier && now >= k.FirstTryAt+k.Window
}

// DescribeEndedWindow returns a sentence for the error of a key that became unknown at or after the
// end of its window, or "".
func DescribeEndedWindow(k *state.OnceKey) string {
	if k.Status != state.OnceUnknown || !HasWindowEnded(k, k.UsedAt) {
		return ""
	}
	firstTry := "an older version has not recorded its first try"
	if k.FirstTryAt != 0 {
		firstTry = "its first try was at " + FormatUTCTime(k.FirstTryAt)
	}
	return " Its once_window= has ended (" + firstTry + "), so the receiver may have forgotten its idempotency key."
}
