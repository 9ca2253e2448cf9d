package pyexec

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// executorModes lists the ways to create executors, fastest first.
var executorModes = supportedModes(modePreloaded, "fork", "spawn")

// BenchmarkWarm measures the latency of a no-op on a warm executor, from Run to the result.
func BenchmarkWarm(b *testing.B) {
	for _, mode := range executorModes {
		b.Run(mode, func(b *testing.B) {
			e := newEngine(b, func(c *Config) { c.Warm, c.Executor = 4, mode })
			var latencies []time.Duration
			for b.Loop() {
				e.waitIdle(4)
				start := time.Now()
				h := e.start(protocol.Job{Target: "noop"})
				<-h.resultReady
				latencies = append(latencies, time.Since(start))
				h.wait(b)
			}
			reportLatencies(b, latencies)
		})
	}
}

func reportLatencies(b *testing.B, latencies []time.Duration) {
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds()), "p99-µs")
}

// BenchmarkHello measures a workflow that calls one task, run back to back, so that refilling the
// pool competes with it.
func BenchmarkHello(b *testing.B) {
	e := newEngine(b, func(c *Config) { c.Warm, c.Executor = 4, modePreloaded })
	var latencies []time.Duration
	e.waitIdle(4)
	for b.Loop() {
		start := time.Now()
		h := e.start(protocol.Job{Target: "hello", Arguments: values(b, "Joe")})
		<-h.resultReady
		latencies = append(latencies, time.Since(start))
	}
	reportLatencies(b, latencies)
}

// BenchmarkSaturated keeps 8 executions running. As a baseline, it reports how many processes per
// second a bare Python interpreter with the package imported can fork and reap on the same machine
// at the same time. There are three baselines: eight processes at a time, which keeps two CPUs
// busy; one at a time; and eight at a time where each reads a job from a pipe, runs it and replies,
// without supervision, scheduling or output capture.
func BenchmarkSaturated(b *testing.B) {
	for _, mode := range executorModes {
		b.Run(mode, func(b *testing.B) {
			e := newEngine(b, func(c *Config) { c.Warm, c.Executor = 4, mode })
			b.SetParallelism(8 / runtime.GOMAXPROCS(0))
			e.waitIdle(4)
			rate1, cost1 := e.bareForks(b, 8, "pass")
			serial1, _ := e.bareForks(b, 1, "pass")
			jobRate1, _ := e.bareForks(b, 8, bareJob)
			cpuBefore := e.cpuTimes()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					e.start(protocol.Job{Target: "noop"}).wait(b)
				}
			})
			b.StopTimer()
			rate := float64(b.N) / b.Elapsed().Seconds()
			e.waitIdle(4)
			cpuAfter := e.cpuTimes()
			rate2, cost2 := e.bareForks(b, 8, "pass")
			serial2, _ := e.bareForks(b, 1, "pass")
			jobRate2, _ := e.bareForks(b, 8, bareJob)
			bare, serial, jobRate := (rate1+rate2)/2, (serial1+serial2)/2, (jobRate1+jobRate2)/2
			b.ReportMetric(rate, "exec/s")
			b.ReportMetric(bare, "bare-forks/s")
			b.ReportMetric(100*rate/bare, "%-of-bare")
			b.ReportMetric(serial, "serial-forks/s")
			b.ReportMetric(100*rate/serial, "%-of-serial")
			b.ReportMetric(jobRate, "bare-jobs/s")
			b.ReportMetric(100*rate/jobRate, "%-of-bare-jobs")
			b.ReportMetric((cost1+cost2)/2, "bare-cpu-µs/fork")
			b.ReportMetric(float64((cpuAfter[0]-cpuBefore[0]).Microseconds())/float64(b.N), "pool-cpu-µs/exec")
			b.ReportMetric(float64((cpuAfter[1]-cpuBefore[1]).Microseconds())/float64(b.N), "process-cpu-µs/exec")
		})
	}
}

// bareJob does an executor's work in a standalone process.
const bareJob = "run_job()"

// bareScript forks and reaps for half a second, with the given concurrency.
const bareScript = `
import gc, os, sys, time
import coflux._runtime._executing._execute, coflux._runtime._warmup
from coflux import _channel
from coflux._base import _json
from coflux._runtime._executing import _execute
from coflux._runtime import _warmup

def run_job():
    to_read, to_write = os.pipe(), os.pipe()
    os.write(to_read[1], line)
    _execute.run(_channel.Channel(to_read[0], to_write[1]))
    os.read(to_write[0], 65536)

line = _json.dumps({"method": "execute", "params": {
    "execution_id": "R:0:0", "module": _warmup.__name__, "target": "noop", "arguments": [None], "working_dir": ".", "values_dir": "/nonexistent",
}}) + b"\n"
text, concurrency = sys.argv[1], int(sys.argv[2])  # each execution has its own sys.argv
work = compile(text, "work", "exec")
if text != "pass":
    _warmup.run()
gc.collect()
gc.freeze()
begin, used, n, running = time.monotonic(), os.times(), 0, 0
while True:
    while running < concurrency and time.monotonic() < begin + 0.5:
        if os.fork() == 0:
            exec(work)
            os._exit(0)
        running += 1
    if not running:
        break
    os.wait()
    running -= 1
    n += 1
print(n / (time.monotonic() - begin), (sum(os.times()[:4]) - sum(used[:4])) * 1e6 / n)
`

// bareForks returns the rate at which a standalone Python forks processes that do some work, and
// the CPU time per process in microseconds.
func (e *engine) bareForks(b *testing.B, concurrency int, work string) (rate, cost float64) {
	cmd := exec.Command(e.pool.codebases.own.py.argv[0], "-c", bareScript, work, strconv.Itoa(concurrency))
	cmd.Env = append(os.Environ(), e.pool.codebases.own.py.env...)
	out, err := cmd.Output()
	if err != nil {
		b.Fatal(err)
	}
	if _, err := fmt.Sscan(string(out), &rate, &cost); err != nil {
		b.Fatal(err)
	}
	return rate, cost
}

// BenchmarkDiscover measures the discovery of a module with 1,000 targets, from request to reply.
func BenchmarkDiscover(b *testing.B) {
	var text strings.Builder
	text.WriteString("from coflux import task\n")
	for i := range 1000 {
		fmt.Fprintf(&text, "\n@task()\ndef t%d(a, b: int = 1, c=None):\n    \"\"\"Return a.\"\"\"\n    return a\n", i)
	}
	dir := b.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "many.py"), []byte(text.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	e := newEngine(b, func(c *Config) { c.Path, c.Modules, c.Warm = []string{dir}, []string{"many"}, 0 })
	for b.Loop() {
		d, err := e.pool.Catalog.Discover(context.Background())
		if err != nil || len(d.Modules[0].Targets) != 1000 {
			b.Fatal(err, d.Modules[0].Error)
		}
	}
}

// pandasEnv is the environment variable that names an interpreter with pandas installed.
const pandasEnv = "COFLUX_TEST_PANDAS"

// BenchmarkPandas measures the private memory and the latency of an execution that uses pandas.
func BenchmarkPandas(b *testing.B) {
	python := os.Getenv(pandasEnv)
	if python == "" {
		b.Skip("requires an interpreter with pandas: set " + pandasEnv)
	}
	dir := b.TempDir()
	text := "import pandas\nfrom coflux import task\n\n" +
		"@task()\ndef private_kb():\n    kb = 0\n    for line in open('/proc/self/smaps_rollup'):\n" +
		"        if line.startswith('Private_'):\n            kb += int(line.split()[1])\n    return kb\n\n" +
		"@task()\ndef total():\n    return int(pandas.Series([1, 2]).sum())\n"
	if err := os.WriteFile(filepath.Join(dir, "frames.py"), []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	for _, mode := range executorModes {
		b.Run(mode, func(b *testing.B) {
			e := newEngine(b, func(c *Config) {
				c.Path, c.Modules, c.Warm, c.Python, c.Executor = []string{dir}, []string{"frames"}, 4, python, mode
			})
			var latencies []time.Duration
			privateKB := 0
			for b.Loop() {
				e.waitIdle(4)
				start := time.Now()
				h := e.start(protocol.Job{Module: "frames", Target: "total"})
				<-h.resultReady
				latencies = append(latencies, time.Since(start))
				if string(h.wait(b).value) != "3" {
					b.Fatal(h.summary())
				}
				kb, err := strconv.Atoi(string(e.start(protocol.Job{Module: "frames", Target: "private_kb"}).wait(b).value))
				if err != nil {
					b.Fatal(err)
				}
				privateKB = max(privateKB, kb)
			}
			reportLatencies(b, latencies)
			b.ReportMetric(float64(privateKB)/1024, "private-MiB")
		})
	}
}

// cpuTimes returns the CPU time used by this process, and the CPU time used by the supervisor, its
// fork servers and all executors that have exited.
func (e *engine) cpuTimes() [2]time.Duration {
	sup := e.pool.supervision.supervisor.PID()
	all := [2]time.Duration{processCPUTime(os.Getpid()), processCPUTime(sup)}
	for _, pid := range forkServersOf(sup) {
		all[1] += processCPUTime(pid)
	}
	return all
}

// processCPUTime returns the CPU time of a process and its reaped children.
func processCPUTime(pid int) time.Duration {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	ticks := 0
	for _, f := range fields[11:15] { // utime, stime, cutime, cstime
		n, _ := strconv.Atoi(f)
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}

// waitIdle waits until n executors are idle.
func (e *engine) waitIdle(n int) {
	for {
		e.pool.mu.Lock()
		idle := len(e.pool.servers.plainServers[0].idle)
		for _, fs := range e.pool.servers.recent {
			idle += len(fs.idle)
		}
		ok := idle >= n && e.pool.starter.starting == 0
		e.pool.mu.Unlock()
		if ok {
			return
		}
		time.Sleep(time.Millisecond)
	}
}
