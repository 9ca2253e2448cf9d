package prom

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/prometheus/client_golang/prometheus"
)

// usage counts what the executions of each task have used.
type usage struct {
	cpu, read, written, starved *prometheus.CounterVec
	memory                      *prometheus.HistogramVec
}

func newUsage() usage {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"task"})
	}
	return usage{
		cpu:     counter("coflux_task_processor_seconds_total", "Processor time of the finished executions of the whole mesh, by task."),
		read:    counter("coflux_task_read_bytes_total", "Bytes that the finished executions of the whole mesh have read, by task."),
		written: counter("coflux_task_written_bytes_total", "Bytes that the finished executions of the whole mesh have written, by task."),
		starved: counter("coflux_task_out_of_memory_total", "Executions of the whole mesh that ran out of memory, by task."),
		memory: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "coflux_task_memory_bytes", Help: "Highest memory that executions of the whole mesh had until their result, by task.",
			Buckets: prometheus.ExponentialBuckets(state.NotableMemory, 2, 13)}, []string{"task"}),
	}
}

// observe counts what has become known of an execution. A row without one before it has come back from the archive.
func (u usage) observe(c state.ExecutionChange) {
	if c.Before == nil || c.After.Used == nil || c.Before.Used != nil && *c.Before.Used == *c.After.Used {
		return
	}
	task, now, before := c.After.Module+"/"+c.After.Target, c.After.Used, c.Before.Used
	if before == nil {
		if before = (&state.Usage{}); now.Memory > 0 {
			u.memory.WithLabelValues(task).Observe(float64(now.Memory))
		}
	}
	u.cpu.WithLabelValues(task).Add(float64(max(0, now.CPU-before.CPU)) / 1e6)
	u.read.WithLabelValues(task).Add(float64(max(0, now.Read-before.Read)))
	u.written.WithLabelValues(task).Add(float64(max(0, now.Written-before.Written)))
	if starved := u.starved.WithLabelValues(task); now.Starved && !before.Starved { // an alert needs the zero before the first
		starved.Inc()
	}
}
