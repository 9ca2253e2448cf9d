package state

// Usage is what an execution has used, with all processes that it has started. Sizes are bytes.
type Usage struct {
	// CPU is processor time, in microseconds.
	CPU     int64 `codec:"c,omitempty"`
	Read    int64 `codec:"r,omitempty"`
	Written int64 `codec:"w,omitempty"`
	// Memory is the most that it had at once, or less than that unless it is Exact; 0 = not known.
	Memory int64 `codec:"m,omitempty"`
	Exact  bool  `codec:"e,omitempty"`
	// Of is how much it could have had: its limit, or else the memory of its node. It is left out if Memory is below NotableMemory.
	Of int64 `codec:"o,omitempty"`
	// Took is for how many milliseconds its node had it. It is only given with figures that come after the result.
	Took int64 `codec:"t,omitempty"`
	// Starved says that the kernel has ended one of its processes because the machine had no more memory.
	Starved bool `codec:"s,omitempty"`
}

// NotableMemory is the least that placement cares about, in bytes. Tasks that use less cost it nothing.
const NotableMemory = 64 << 20
