package supervisor

// Usage is what a process has used since its start, with all that it has started. It is put together from several sources, each of which may miss
// something and none of which counts too much. So two of them are merged by taking the higher of each figure. Sizes are bytes.
type Usage struct {
	CPU     int64 `json:"cpu,omitempty"` // microseconds
	Read    int64 `json:"read,omitempty"`
	Written int64 `json:"written,omitempty"`

	// Resident is the highest resident memory of any one of the processes. Shared is how much of that may not be its own: the memory of the fork
	// server, and mapped files.
	Resident int64 `json:"resident,omitempty"`
	Shared   int64 `json:"shared,omitempty"`
	// Sampled is the most that all of them had for themselves at a moment when the supervisor looked.
	Sampled int64 `json:"sampled,omitempty"`
	// Charged is the highest memory of their control group, 0 if they have none. Cached is the most of it that was seen to be the kernel's caches.
	Charged int64 `json:"charged,omitempty"`
	Cached  int64 `json:"cached,omitempty"`
	// Starved says that the kernel has ended a process of the control group because the machine had no more memory.
	Starved bool `json:"starved,omitempty"`
	// Exceeded says that it has done so because the group was over its limit.
	Exceeded bool `json:"exceeded,omitempty"`
}

// Merge gives the higher of each figure.
func (u Usage) Merge(o Usage) Usage {
	return Usage{
		CPU: max(u.CPU, o.CPU), Read: max(u.Read, o.Read), Written: max(u.Written, o.Written),
		Resident: max(u.Resident, o.Resident), Shared: max(u.Shared, o.Shared), Sampled: max(u.Sampled, o.Sampled),
		Charged: max(u.Charged, o.Charged), Cached: max(u.Cached, o.Cached), Starved: u.Starved || o.Starved, Exceeded: u.Exceeded || o.Exceeded,
	}
}

// Memory is the most that the processes have needed at once. It is exact if the doubt is below a twentieth, and otherwise they have needed at least so much.
//
// A control group is also charged for the cache of the files that it reads and writes, which the kernel gives up when memory is short. That must not
// count, or a task that copies a large file would seem to fill the machine. A file that was written may be gone before anybody has seen its cache.
func (u Usage) Memory() (bytes int64, exact bool) {
	doubt := max(u.Cached, u.Written)
	if bytes = max(u.Charged-doubt, u.Sampled); u.Charged > 0 && doubt <= u.Charged/20 {
		return bytes, true
	}
	own := u.Resident - u.Shared
	if u.Charged > 0 {
		own = min(own, u.Charged) // it may have mapped a file between two samples
	}
	return max(bytes, own), false
}
