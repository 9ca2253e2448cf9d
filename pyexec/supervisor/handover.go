package supervisor

import (
	"bytes"
	"os"
	"os/signal"
	"slices"

	"golang.org/x/sys/unix"
)

// This file handles the SIGTERM that announces the end of the agent's job.

// reportSIGTERM reports each SIGTERM that the supervisor gets. It has its own session, so the signal
// reaches it only if it is sent to every process of the job, as Slurm and systemd do.
func (s *server) reportSIGTERM() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGTERM)
	go func() {
		for range signals {
			s.out.put(message{Op: "sigterm"})
		}
	}()
}

// HandOver lets the subprocesses of an executor outlive it until they exit or are killed, so that
// they can save their state. If sendSignal is set, all of them get SIGTERM. Only the first call counts.
func (p *Process) HandOver(sendSignal bool) {
	m := message{Op: "handOver", ID: p.id}
	if sendSignal {
		m.Op = "signalHandOver"
	}
	p.client.send(m, nil)
}

func (s *server) handOver(id uint64, sendSignal bool) {
	var targets []int
	pid := s.pidOf(id)
	if pid != 0 && sendSignal {
		targets = s.subprocesses(id, pid)
		if HandlesSIGTERM(pid) { // a data loader raises in the function if one of its workers dies
			own := rawCommandLine(pid)
			targets = slices.DeleteFunc(targets, func(other int) bool {
				command := rawCommandLine(other)
				return bytes.Equal(command, own) || bytes.Contains(command, []byte("from multiprocessing."))
			})
		}
		targets = slices.Insert(targets, 0, pid) // before the function can see a subprocess end
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grace.handingOver[id] || s.procs[pid] != id && !s.grace.active(id) {
		return
	}
	s.grace.handingOver[id] = true
	for _, target := range targets {
		unix.Kill(target, unix.SIGTERM)
	}
}

func (s *server) isHandingOver(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.grace.handingOver[id]
}

// TreeHandlesSIGTERM reports whether a process or one of its descendants can react to SIGTERM.
func TreeHandlesSIGTERM(pid int) bool {
	for queue, i := []int{pid}, 0; i < min(len(queue), maxTreeSize); i++ {
		if signals := readSignals(queue[i]); signals.handlesSIGTERM() && !signals.ignored.has(unix.SIGTERM) {
			return true
		}
		queue = append(queue, childrenOf(queue[i])...)
	}
	return false
}
