package supervisor

import (
	"fmt"
	"strings"
)

// confine puts an executor into a control group of its own, before it has its job. That takes milliseconds, for which nothing else waits.
func (s *server) confine(m message) {
	text := ""
	if err := s.enter(m); err != nil {
		text = err.Error()
	}
	s.out.put(message{Op: "done", ID: m.ID, Text: text})
}

func (s *server) enter(order message) error {
	m := s.meterOf(order.ID)
	if m == nil {
		return nil // it has ended, which is reported
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reaped {
		return nil
	}
	group, err := s.Groups.New(fmt.Sprintf("%s-%d", strings.ReplaceAll(s.Boot, "/", "-"), order.ID), order.Memory, order.Processors)
	if err != nil {
		return err
	}
	m.group = &group
	return group.Add(m.pid)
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
