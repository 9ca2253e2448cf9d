package supervisor

import "time"

// Activity is what a process and its descendants are using at the moment.
type Activity struct {
	Memory     int64 `json:"memory,omitempty"`    // bytes
	CPUPercent int64 `json:"cpu,omitempty"`       // of one CPU
	WriteRate  int64 `json:"writeRate,omitempty"` // bytes per second
}

// addRates updates the rates with the CPU microseconds and the written bytes of a period. A rate decays
// slowly, because the cause of a stall is itself stalled.
func (a *Activity) addRates(cpu, written int64, period time.Duration) {
	a.CPUPercent = max(100*cpu/period.Microseconds(), a.CPUPercent*3/4)
	a.WriteRate = max(int64(float64(written)/period.Seconds()), a.WriteRate*3/4)
}

// rounded drops the changes that are not worth a message.
func (a Activity) rounded() Activity {
	const mebibytes = ^int64(1<<20 - 1)
	return Activity{Memory: a.Memory & mebibytes, CPUPercent: a.CPUPercent / 10 * 10, WriteRate: a.WriteRate & mebibytes}
}

// noteRunnable records that an executor wants a number of CPUs. A sample of a large pool comes too late to
// show that.
func (m *meter) noteRunnable(cpus int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.CPUPercent = max(m.current.CPUPercent, 100*cpus)
}
