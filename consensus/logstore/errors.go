package logstore

import "fmt"

// DamageError reports a file whose content differs from what was written to it. The process stops
// using the data directory. It may continue only after Quarantine; if that is refused, it should
// exit with a dedicated status.
type DamageError struct {
	File   string // the damaged file
	Reason string // what is wrong with it
	Err    error  // the cause, if there is one
}

func (e *DamageError) Error() string {
	msg := fmt.Sprintf("%s is damaged: %s", e.File, e.Reason)
	if e.Err != nil {
		msg += fmt.Sprintf(" (%v)", e.Err)
	}
	return msg + "; move the data directory aside and restart with --join to rejoin as a new replica, or if this was the only node, restore a backup or run 'coflux-node recover' to see what can be recovered"
}

func (e *DamageError) Unwrap() error { return e.Err }

// HaltError reports why a node stopped itself: what failed and where. Nothing was skipped; a
// restart resumes at the same entry.
type HaltError struct {
	Reason string
	Err    error
}

func (e *HaltError) Error() string {
	return fmt.Sprintf("this node stopped itself: %s: %v; fix the cause and restart it", e.Reason, e.Err)
}

func (e *HaltError) Unwrap() error { return e.Err }
