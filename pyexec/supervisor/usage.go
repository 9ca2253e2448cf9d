package supervisor

// Usage is the resource usage of a process and its descendants since it started. It combines
// several sources, each of which may undercount but never overcounts, so two values are merged by
// taking the maximum of each field. Sizes are in bytes.
type Usage struct {
	CPU     int64 `json:"cpu,omitempty"` // microseconds
	Read    int64 `json:"read,omitempty"`
	Written int64 `json:"written,omitempty"`

	// Resident is the peak resident memory of any single process. Shared is the part of it that may
	// not be the process's own: the fork server's memory and mapped files.
	Resident int64 `json:"resident,omitempty"`
	Shared   int64 `json:"shared,omitempty"`
	// Sampled is the highest combined private memory of all the processes in any sample.
	Sampled int64 `json:"sampled,omitempty"`
	// Charged is the peak memory of their cgroup, or 0 if they have none. Cached is the largest
	// part of it that was observed to be kernel caches.
	Charged int64 `json:"charged,omitempty"`
	Cached  int64 `json:"cached,omitempty"`
	// OOMKilled reports that the kernel OOM-killed a process in the cgroup because the machine ran
	// out of memory.
	OOMKilled bool `json:"oomKilled,omitempty"`
	// LimitExceeded reports that the kernel OOM-killed a process because the cgroup exceeded its
	// limit.
	LimitExceeded bool `json:"exceeded,omitempty"`
}

// Merge returns the maximum of each field.
func (u Usage) Merge(o Usage) Usage {
	return Usage{
		CPU: max(u.CPU, o.CPU), Read: max(u.Read, o.Read), Written: max(u.Written, o.Written),
		Resident: max(u.Resident, o.Resident), Shared: max(u.Shared, o.Shared), Sampled: max(u.Sampled, o.Sampled),
		Charged: max(u.Charged, o.Charged), Cached: max(u.Cached, o.Cached), OOMKilled: u.OOMKilled || o.OOMKilled, LimitExceeded: u.LimitExceeded || o.LimitExceeded,
	}
}

// Memory returns the peak memory that the processes needed. It is exact if the uncertainty is below
// 5%, and a lower bound otherwise.
//
// A cgroup is also charged for the page cache of the files it reads and writes, which the kernel
// reclaims under memory pressure. The page cache must not count, or a task that copies a large file
// would appear to use all of the machine's memory. A written file may be deleted before its cache
// is sampled.
func (u Usage) Memory() (bytes int64, exact bool) {
	uncertainty := max(u.Cached, u.Written)
	if bytes = max(u.Charged-uncertainty, u.Sampled); u.Charged > 0 && uncertainty <= u.Charged/20 {
		return bytes, true
	}
	private := u.Resident - u.Shared
	if u.Charged > 0 {
		private = min(private, u.Charged) // it may have mapped a file between two samples
	}
	return max(bytes, private), false
}
