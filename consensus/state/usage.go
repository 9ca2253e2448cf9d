package state

// Usage is the resource usage of an execution, including all processes that it started. Sizes are
// in bytes.
type Usage struct {
	// CPU is the CPU time in microseconds.
	CPU     int64 `codec:"c,omitempty"`
	Read    int64 `codec:"r,omitempty"`
	Written int64 `codec:"w,omitempty"`
	// Memory is the peak memory usage, or a lower bound on it unless Exact is set; 0 = unknown.
	Memory int64 `codec:"m,omitempty"`
	Exact  bool  `codec:"e,omitempty"`
	// Available is the memory that was available to the execution: its limit, or else the memory of
	// its node. It is omitted if Memory is below MinTrackedMemory.
	Available int64 `codec:"o,omitempty"`
	// DurationMS is the duration of the execution on its node, in milliseconds. It is set only if
	// the usage is reported after the result.
	DurationMS int64 `codec:"t,omitempty"`
	// OOMKilled means that one of its processes was OOM-killed because the machine ran out of
	// memory.
	OOMKilled bool `codec:"s,omitempty"`
	// SlowImport names the module and line of an import that took most of its time.
	SlowImport string `codec:"i,omitempty"`
}

// MinTrackedMemory is the minimum memory usage, in bytes, that placement takes into account. Tasks
// that use less add no cost to placement.
const MinTrackedMemory = 64 << 20
