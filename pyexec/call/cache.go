package call

// Cache asks a process to record what its call reads, because a cached result may depend on it.
type Cache struct {
	// Key is the key of the hashes, in hex.
	Key string `codec:"k" json:"key"`
	// Version is that of the call's own cache, if it has one.
	Version string `codec:"v,omitempty" json:"version,omitempty"`
	// Ignored lists the indexes of the arguments that its cache does not compare.
	Ignored []int `codec:"i,omitempty" json:"ignored,omitempty"`
	// Entries are earlier results. The process reports the first one whose checks pass, and does not run
	// the function.
	Entries []CacheEntry `codec:"e,omitempty" json:"entries,omitempty"`
}

// CacheEntry is a query.UncheckedEntry.
type CacheEntry struct {
	Execution string       `codec:"e" json:"execution"`
	Checks    []CacheCheck `codec:"c,omitempty" json:"checks,omitempty"`
}

// CacheCheck is a state.CacheCheck.
type CacheCheck struct {
	Kind   string `codec:"k" json:"kind"`
	Method string `codec:"m" json:"method"`
	Name   string `codec:"n" json:"name"`
	Digest string `codec:"d" json:"digest"`
}

// CacheReport is the answer to a Cache. It has either Reused, or what the function has read.
type CacheReport struct {
	Reused    string       `json:"reused"`
	Variables []string     `json:"variables"`
	Checks    []CacheCheck `json:"checks"`
}
