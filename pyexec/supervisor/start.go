package supervisor

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// spawn starts an executor. It runs on the thread that starts processes.
func (s *server) spawn(m message, fds []int) {
	files := make([]uintptr, len(fds))
	for i, fd := range fds {
		files[i] = uintptr(fd)
	}
	limits := s.Limits
	if m.Unlimited {
		limits = confine.Limits{}
	}
	s.mu.Lock()
	pid, err := s.exec(m.ID, m.Argv, m.Env, m.Dir, files, limits)
	base := ownPeak()
	if err == nil {
		s.addMeter(m.ID, pid, base, m.HasJob)
		s.leaveProcesses(pid)
	}
	s.mu.Unlock()
	if err != nil {
		s.out.put(message{Op: "failed", ID: m.ID, Text: fmt.Sprintf("cannot start %s: %v", m.Argv[0], err)})
		return
	}
	s.afterStart(pid) // before the node is notified and sends it work
	s.out.put(message{Op: "started", ID: m.ID, Pid: pid, Memory: base})
}

// addMeter starts to measure a process. The caller must hold mu.
func (s *server) addMeter(id uint64, pid int, base int64, hasJob bool) {
	s.meters[id] = newMeter(pid, base)
	if s.meters[id].hasJob = hasJob; hasJob {
		s.wakePollers()
	}
}

// mergeEnv adds the variables in extra to base, replacing duplicates, and drops the variables that
// are meant only for the supervisor.
func mergeEnv(base, extra []string) []string {
	names := map[string]bool{bootEnv: true, settingsEnv: true}
	for _, v := range extra {
		name, _, _ := strings.Cut(v, "=")
		names[name] = true
	}
	env := make([]string, 0, len(base)+len(extra))
	for _, v := range base {
		if name, _, _ := strings.Cut(v, "="); !names[name] {
			env = append(env, v)
		}
	}
	return append(env, extra...)
}
