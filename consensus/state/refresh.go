package state

// Refresh makes a run ignore the cached results that depend on earlier calls of some targets. The
// field names are part of the wire format of scheduler requests and must not change.
type Refresh struct {
	// Tasks names the targets, each as "name" or "module/name". It is empty for all targets.
	Tasks []string `codec:",omitempty"`
	// Since is the log time in milliseconds up to which calls are outdated. In a request, 0 means now.
	Since int64 `codec:",omitempty"`
}

// CacheSource is a target whose calls have contributed to a cached value. As in Refresh, the field
// names must not change.
type CacheSource struct {
	Module, Target string
	// At is the log time of the oldest such call, in milliseconds.
	At int64
}
