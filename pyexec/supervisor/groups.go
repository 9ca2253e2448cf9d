package supervisor

import (
	"fmt"
	"strings"
)

// confine puts an executor into a control group of its own, before it has its job.
func (s *server) confine(m message) {
	text := ""
	if err := s.enter(m); err != nil {
		text = err.Error()
	}
	s.out.put(message{Op: "done", ID: m.ID, Text: text})
}

func (s *server) enter(order message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.meters[order.ID]
	if m == nil || s.procs[m.pid] != order.ID {
		return nil // it has ended, which is reported
	}
	group, err := s.Groups.New(fmt.Sprintf("%s-%d", strings.ReplaceAll(s.Boot, "/", "-"), order.ID), order.Memory, order.Processors)
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.group = &group
	m.mu.Unlock()
	return group.Add(m.pid)
}

// overMemory says whether the kernel has ended processes of an executor because its group was over its limit.
func (s *server) overMemory(id uint64) bool {
	m := s.meterOf(id)
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.group != nil && m.group.Usage().Exceeded
}

// removeGroup removes the group of an executor; false if it is not empty yet.
func (s *server) removeGroup(id uint64) bool {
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
