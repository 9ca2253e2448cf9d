package core

import "github.com/coflux-mesh/coflux/consensus/state"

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
