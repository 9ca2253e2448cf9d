// Package serial runs functions in order without blocking their callers.
package serial

import (
	"sync"

	"github.com/coflux-mesh/coflux/pyexec/stack"
)

// Queue runs functions one at a time in FIFO order, on a goroutine that exists only while there is
// work. The zero value is ready to use.
type Queue struct {
	mu      sync.Mutex // guards the fields below
	queue   []func()
	running bool
}

// Do queues f; it never blocks.
func (s *Queue) Do(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, f)
	if !s.running {
		s.running = true
		go s.run()
	}
}

func (s *Queue) run() {
	stack.Grow()
	for {
		s.mu.Lock()
		if len(s.queue) == 0 {
			s.running = false
			s.mu.Unlock()
			return
		}
		f := s.queue[0]
		s.queue = s.queue[1:]
		s.mu.Unlock()
		f()
	}
}
