//go:build !portable

package supervisor

import (
	"fmt"
	"strings"
)

// confine moves an executor into its own cgroup before it receives its job. This takes milliseconds
// and blocks nothing else.
func (s *server) confine(m message) {
	errText := ""
	if err := s.enterCgroup(m); err != nil {
		errText = err.Error()
	}
	s.out.put(message{Op: "done", ID: m.ID, Text: errText})
}

func (s *server) enterCgroup(request message) error {
	m := s.meterOf(request.ID)
	if m == nil {
		return nil // it has exited, which is reported separately
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reaped {
		return nil
	}
	group, err := s.Groups.New(fmt.Sprintf("%s-%d", strings.ReplaceAll(s.Boot, "/", "-"), request.ID), request.Memory, request.CPUs)
	if err != nil {
		return err
	}
	m.group = &group
	return group.Add(m.pid)
}

// removeCgroup removes an executor's cgroup. It returns false if the cgroup is not yet empty.
func (s *server) removeCgroup(id uint64) bool {
	m := s.meterOf(id)
	if m == nil {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.group != nil && !m.group.Remove() {
		return false
	}
	m.group = nil
	return true
}
