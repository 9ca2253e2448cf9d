package prom

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/prometheus/client_golang/prometheus"
)

// usage counts the resource usage of the executions of each task.
type usage struct {
	cpu, read, written, oomKilled *prometheus.CounterVec
	memory                        *prometheus.HistogramVec
}

func newUsage() usage {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"task"})
	}
	return usage{
		cpu:       counter("coflux_task_processor_seconds_total", "CPU time of finished executions across the mesh, by task."),
		read:      counter("coflux_task_read_bytes_total", "Bytes read by finished executions across the mesh, by task."),
		written:   counter("coflux_task_written_bytes_total", "Bytes written by finished executions across the mesh, by task."),
		oomKilled: counter("coflux_task_out_of_memory_total", "Executions across the mesh that ran out of memory, by task."),
		memory: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "coflux_task_memory_bytes", Help: "Peak memory usage of executions across the mesh, measured until they report a result, by task.",
			Buckets: prometheus.ExponentialBuckets(state.MinTrackedMemory, 2, 13)}, []string{"task"}),
	}
}

// observe counts the newly reported resource usage of an execution. A row without a previous
// version was restored from the archive.
func (u usage) observe(c state.ExecutionChange) {
	if c.Before == nil || c.After.Usage == nil || c.Before.Usage != nil && *c.Before.Usage == *c.After.Usage {
		return
	}
	task, current, prev := c.After.Module+"/"+c.After.Target, c.After.Usage, c.Before.Usage
	if prev == nil {
		if prev = (&state.Usage{}); current.Memory > 0 {
			u.memory.WithLabelValues(task).Observe(float64(current.Memory))
		}
	}
	u.cpu.WithLabelValues(task).Add(float64(max(0, current.CPU-prev.CPU)) / 1e6)
	u.read.WithLabelValues(task).Add(float64(max(0, current.Read-prev.Read)))
	u.written.WithLabelValues(task).Add(float64(max(0, current.Written-prev.Written)))
	if oomKilled := u.oomKilled.WithLabelValues(task); current.OOMKilled && !prev.OOMKilled { // alerts need a zero sample before the first event
		oomKilled.Inc()
	}
}
