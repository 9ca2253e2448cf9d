package pyexec

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/hashicorp/go-hclog"
)

// starter starts executors, for waiting executions and ahead of demand.
type starter struct {
	*common
	table       *executionTable
	supervision *supervision
	dirs        *directories
	codebases   *codebases
	servers     *forkServers
	services    *services
	dispatcher  interface{ match() }

	// mu guards these fields.
	starting           int  // the number of executors that are not ready yet
	paused             bool // after a failed warm start, until resume fires
	resume             *time.Timer
	startsFailingSince time.Time // see waitsForProcesses
	warmDeferred       bool      // see Pool.DeferWarm
}

// spawnBackoff is the delay after a warm process fails to start.
const spawnBackoff = time.Second

// While the kernel allows no more processes, starts are retried every processRetryDelay, for up to
// processRetryTimeout.
const processRetryDelay, processRetryTimeout = 100 * time.Millisecond, 30 * time.Second

// startExecutor starts a process, forking it if serverID identifies a fork server, and returns
// before it is ready.
func (st *starter) startExecutor(
	sp *supervisor.Client,
	seq uint64,
	fs *forkServer,
	serverID uint64,
) (*executor, error) {
	name := fmt.Sprintf("x%d", seq)
	work, err := st.dirs.work.Take(name)
	if err != nil {
		return nil, err
	}
	temp, err := st.dirs.temps.Take(name)
	if err != nil {
		st.dirs.work.Put(work)
		return nil, err
	}
	e := &executor{
		pool: st.services, name: name, work: work, temp: temp, valuesDir: filepath.Join(st.dirs.area.Dir,
			st.dirs.area.UnguessableName(name+"-values")), generation: st.codebases.generation(), server: fs,
		readyCh: make(chan error, 1), exited: make(chan struct{}),
	}
	e.tryReuse = e.reuse
	if err := e.launch(sp, serverID); err != nil {
		st.dirs.work.Put(work)
		st.dirs.temps.Put(temp)
		return nil, err
	}
	return e, nil
}

// warmCount returns the number of executors to keep ready for a fork server. mu must be held.
func (st *starter) warmCount(fs *forkServer) int {
	if st.paused || st.warmDeferred {
		return 0
	}
	if fs.snapshot != "" {
		if fs.state != serverUp {
			return 0
		}
		if slices.Index(st.servers.recent, fs) < hotModules {
			return st.cfg.Warm
		}
		return min(1, st.cfg.Warm)
	}
	if fs.state != serverCold && st.servers.plainServerNeeded(fs) {
		return st.cfg.Warm
	}
	return 0
}

// refill starts enough executors for the waiting executions and the warm pool. mu must be held.
func (st *starter) refill() {
	if st.supervision.state != stateRunning {
		return
	}
	waitCounts := map[*forkServer]int{}
	for _, x := range st.table.waiting {
		if x.held {
			continue
		}
		waitCounts[x.server]++
		st.startExecutors(x.server, waitCounts[x.server])
	}
	for _, fs := range st.servers.recent {
		st.startExecutors(fs, waitCounts[fs]+st.warmCount(fs)-len(fs.idle))
	}
	for _, fs := range st.servers.plainServers {
		st.startExecutors(fs, waitCounts[fs]+st.warmCount(fs)-len(fs.idle))
	}
}

// startExecutors starts executors until n are starting for this fork server, if possible. mu must
// be held.
func (st *starter) startExecutors(fs *forkServer, n int) {
	if n > 0 && fs.snapshot == "" && fs.state == serverCold {
		st.servers.startServer(fs)
	}
	limit := max(4, 2*runtime.NumCPU())
	if fs.state == serverUp {
		limit *= 2 // forks are cheaper, especially when many are requested concurrently
	}
	for fs.starting < n && st.starting < limit && fs.canStart() {
		st.starting++
		fs.starting++
		st.dirs.seq++
		st.wg.Add(1)
		serverID := fs.id
		if fs.state != serverUp {
			serverID = 0
		}
		go st.startOne(
			st.supervision.supervisor,
			st.dirs.seq,
			fs,
			serverID,
			st.supervision.hashSeed.Load(),
			st.servers.generationOf(fs),
		)
	}
}

func (st *starter) startOne(
	sup *supervisor.Client,
	seq uint64,
	fs *forkServer,
	serverID uint64,
	hashSeed uint32,
	generation int,
) {
	defer st.wg.Done()
	stack.Grow()
	st.wg.Add(1) // until onExit
	e, err := st.startExecutor(sup, seq, fs, serverID)
	if err != nil {
		st.wg.Done()
	} else {
		err = <-e.readyCh
	}
	st.mu.Lock()
	st.starting--
	fs.starting--
	var failed *execution
	var lost []*execution
	switch {
	case err == nil && st.supervision.state == stateRunning && st.supervision.supervisor == sup && !fs.closed && st.supervision.hashSeed.Load() == hashSeed &&
		st.servers.generationOf(fs) == generation:
		e.serverGeneration, fs.failures = generation, 0
		fs.idle, st.startsFailingSince = append(fs.idle, e), time.Time{}
		st.dispatcher.match()
		st.servers.trimPlain()
	case err == nil:
		e.kill()
	case errors.Is(err, supervisor.ErrNotForked):
		st.servers.handleForkFailure(sup, fs, serverID)
	case errors.Is(err, supervisor.ErrExited):
		lost = st.supervision.fenceLocked(sup)
	case st.waitsForProcesses(err):
		st.mu.Unlock()
		time.Sleep(processRetryDelay) // before refill starts another
		st.mu.Lock()
	default:
		if failed = st.table.dequeueForFailure(fs); failed == nil {
			st.pause(err)
		}
	}
	st.refill()
	st.mu.Unlock()
	endLost(lost)
	if failed != nil {
		spawnErr := internalError(fmt.Sprintf("failed to spawn executor: %v", err))
		spawnErr.Terminated = reportsSIGTERM(err.Error())
		failed.end(protocol.Result{Error: spawnErr})
	}
}

// pause suspends warm starts for a while after one has failed. mu must be held.
func (st *starter) pause(err error) {
	if st.paused || st.supervision.state != stateRunning {
		return
	}
	level := hclog.Error
	if reportsSIGTERM(err.Error()) {
		level = hclog.Debug
	}
	st.log.Log(level, "cannot keep warm executors; retrying after a pause", "pause", spawnBackoff, "error", err)
	st.paused = true
	st.resume = time.AfterFunc(spawnBackoff, func() {
		st.mu.Lock()
		defer st.mu.Unlock()
		st.paused = false
		st.refill()
	})
}

// waitsForProcesses reports whether a failed start is retried, because another task has probably used
// up the processes. mu must be held.
func (st *starter) waitsForProcesses(err error) bool {
	if !st.cfg.Reserves.Enabled || !strings.Contains(err.Error(), syscall.EAGAIN.Error()) {
		return false
	}
	if st.startsFailingSince.IsZero() {
		st.startsFailingSince = time.Now()
	}
	return time.Since(st.startsFailingSince) < processRetryTimeout
}

// reportsSIGTERM reports whether a message about the end of a process names SIGTERM as the cause. That
// is no fault of the process: Slurm sends it to all processes of a job when it stops the job.
func reportsSIGTERM(message string) bool {
	return strings.Contains(message, supervisor.ExitStatus{Signal: int(syscall.SIGTERM)}.String())
}
