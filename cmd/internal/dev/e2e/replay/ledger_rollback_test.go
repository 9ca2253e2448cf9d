//go:build e2e

package replay

import (
	"regexp"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

var (
	recomputeAdvice    = regexp.MustCompile(`To recompute them, run 'coflux (runs rerun [^']+)'`)
	recomputeAllAdvice = regexp.MustCompile(`'coflux (failures retry --accept \S+ --repeat-steps)'`)
)

// tradeAndRollBack deploys a bad version after half of the orders have been placed. Each order then gets
// a run on that version, which fails or waits for an event. None may charge the wrong amount after the rollback.
func (s *shop) tradeAndRollBack(decidesForAll bool) {
	all := s.orders
	s.orders = all[:len(all)/2]
	s.trade(func() {})
	s.orders = all

	m := s.node.Mesh
	m.Write("shop_variants.py", strings.Replace(m.Read("shop_variants.py"), "IS_BAD = False", "IS_BAD = True", 1))
	s.node.ExpectCLI("", "deploy", m.Code)
	s.forEachOrder(func(o *shopOrder) {
		o.last = []string{"visa", "home"}
		isMovable := !strings.Contains(o.workflow, "_with_time") && !strings.Contains(o.workflow, "_with_uuid")
		if isMovable && o.random.IntN(2) == 0 {
			o.last[1] = "abroad"
		}
		o.badRun = s.submit(o)
		s.awaitEndOrCustoms(o)
	})
	if out := s.node.CLI("rollback", "shop"); out.Status != 0 {
		s.t.Fatalf("rollback: %s", out)
	}
	s.forEachOrder(func(o *shopOrder) {
		if s.account(o.name).isAtCustoms {
			s.command(o.name, "events", "send", "cleared "+o.name, "true")
		}
		s.await(o, o.badRun)
	})
	if decidesForAll {
		s.recomputeAll()
	}
	s.forEachOrder(func(o *shopOrder) { s.attend(o, o.badRun) })
}

// awaitEndOrCustoms waits until the run on the bad version has ended, or waits for its event.
func (s *shop) awaitEndOrCustoms(o *shopOrder) {
	problem := e2e.Poll(e2e.WaitTimeout, func() string {
		_, err := e2e.AwaitResult(s.t.Context(), s.node, s.node.Mesh.Workspace, o.badRun, time.Second)
		if err == nil || s.account(o.name).isAtCustoms {
			return ""
		}
		return o.badRun + " neither ends nor waits"
	})
	if problem != "" {
		s.t.Error(problem)
	}
}

// recomputeAll reruns what has failed on the bad version, and runs the command for all runs that a stop shows.
func (s *shop) recomputeAll() {
	s.forEachOrder(func(o *shopOrder) {
		if _, messages := s.await(o, o.badRun); strings.Contains(messages, "AssertionError") {
			o.wasAttended = true
			s.rerun(o, o.badRun)
		}
	})
	var command []string
	for _, o := range s.orders {
		_, messages := s.await(o, o.badRun)
		if advice := recomputeAllAdvice.FindStringSubmatch(messages); advice != nil {
			o.wasAttended = true
			command = append(strings.Fields(advice[1]), "--yes")
		}
	}
	if command == nil {
		s.t.Error("no run has stopped at a result of the bad version")
		return
	}
	s.command(s.orders[0].name, command...)
}
