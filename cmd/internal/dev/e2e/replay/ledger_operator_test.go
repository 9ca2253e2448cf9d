//go:build e2e

package replay

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// The operator of TestLedgerOfShop knows the gateway's records, and runs the commands that the
// product's messages and operating.md give. A run that has no such message gets a rerun.

var (
	unknownOutcomeAdvice = regexp.MustCompile(`key "([^"]+)"[^\n]*'coflux (failures resolve [^']+)'`)
	failedCallAdvice     = regexp.MustCompile(
		`provide its result with 'coflux (runs repair \S+ --value) VALUE'. If it has had none, run: coflux (once forget --undone --generation \d+) '?([^'\s]+)`,
	)
	failedUndoAdvice = regexp.MustCompile(`coflux once record --value VALUE '([^']+)'\nIf it is gone, run: coflux once forget --undone (--generation \d+)`)
	finishAdvice     = regexp.MustCompile(`To finish it, use 'coflux runs rerun (\w+)'`)
	startOverAdvice  = regexp.MustCompile(
		`(?:run this and submit again|remains of its work, run): coflux (once forget --undone --generation \d+) '([^']+)`,
	)
	undoneRunAdvice   = regexp.MustCompile(`coflux runs cancel (R\w+)`)
	sameCallAdvice    = regexp.MustCompile(`If both calls mean the same, [^\n]*'coflux (runs rerun --reuse \S+ R\w+)'`)
	earlyReturnAdvice = regexp.MustCompile(`remove that condition, and run 'coflux runs rerun`)
	// After these, the run needs nothing, and the customer submits the order again if necessary.
	finalAdvice = regexp.MustCompile(
		`(?i)(submit|start) a new run|Only if its effect has been undone|still running|EffectRefused`,
	)
)

// command runs the CLI for an order.
func (s *shop) command(order string, args ...string) e2e.Output {
	s.running.RLock()
	defer s.running.RUnlock()
	o := s.node.CLI(args...)
	s.logf(order, "coflux %s: %d %s%s", strings.Join(args, " "), o.Status, o.Stdout, o.Stderr)
	return o
}

// inspect returns the record of a key, which is empty if there is none.
func (s *shop) inspect(order, key string) client.OnceKey {
	s.running.RLock()
	defer s.running.RUnlock()
	doc, _ := s.node.Client.OnceKey(s.t.Context(), s.node.Mesh.Workspace, key)
	s.logf(order, "%s is %+v", key, doc.Value)
	return doc.Value
}

// attend resolves a run that has failed. It leaves one that was cancelled for later.
func (s *shop) attend(o *shopOrder, run string) {
	for range 12 {
		result, messages := s.await(o, run)
		if result.Type == "cancelled" {
			s.resolveCleanup(o, run)
			o.addCancelled(run)
		}
		if result.Type == "value" || result.Type == "cancelled" {
			return
		}
		isInDoubt := unknownOutcomeAdvice.MatchString(messages) || failedCallAdvice.MatchString(messages) ||
			failedUndoAdvice.MatchString(messages)
		o.wasInDoubt = o.wasInDoubt || isInDoubt
		o.wasAttended = o.wasAttended || isInDoubt || !finalAdvice.MatchString(messages)
		if advice := recomputeAdvice.FindStringSubmatch(messages); advice != nil {
			if s.command(o.name, append(strings.Fields(advice[1]), "--no-wait")...).Status == 0 {
				continue
			}
		} else if advice := sameCallAdvice.FindStringSubmatch(messages); advice != nil { // only a time or a UUID differs
			if s.command(o.name, append(strings.Fields(advice[1]), "--no-wait")...).Status == 0 {
				continue
			}
		} else if earlyReturnAdvice.MatchString(messages) {
			s.update(o.name, func(a *account) { a.guardRemoved = true })
		} else if advice := unknownOutcomeAdvice.FindStringSubmatch(messages); advice != nil {
			if s.resolve(o.name, advice[1], advice[2]) == run {
				continue
			}
		} else if advice := failedCallAdvice.FindStringSubmatch(messages); advice != nil {
			s.resolveFailedCall(o.name, advice)
		} else if advice := failedUndoAdvice.FindStringSubmatch(messages); advice != nil {
			s.resolveRefund(o, advice[1], strings.Fields(advice[2]))
		} else if advice := finishAdvice.FindStringSubmatch(messages); advice != nil && advice[1] != run {
			run = advice[1]
		} else if s.startOver(o, messages) || finalAdvice.MatchString(messages) {
			return
		}
		if !s.rerun(o, run) {
			return
		}
	}
	o.giveUp("run " + run + " keeps failing")
}

// resolveCleanup resolves the unknown outcome that has stopped the clean-up of a run, if there is one.
func (s *shop) resolveCleanup(o *shopOrder, run string) {
	warnings := strings.Join(s.warnings(run), "\n")
	s.logf(o.name, "%s has the warnings: %s", run, warnings)
	if advice := unknownOutcomeAdvice.FindStringSubmatch(warnings); advice != nil {
		s.resolve(o.name, advice[1], advice[2])
	}
}

// rerun reports whether the run continues.
func (s *shop) rerun(o *shopOrder, run string) bool {
	out := s.command(o.name, "runs", "rerun", run, "--no-wait", "--yes")
	if out.Status != 0 && !s.startOver(o, out.Stderr) && !finalAdvice.MatchString(out.Stderr) {
		o.giveUp("run " + run + " cannot be rerun")
	}
	return out.Status == 0
}

// startOver reports whether a message says how to give up a workflow's key, and does so.
func (s *shop) startOver(o *shopOrder, message string) bool {
	advice := startOverAdvice.FindStringSubmatch(message)
	if advice != nil {
		o.wasAttended = true
		s.command(o.name, append(strings.Fields(advice[1]), advice[2])...)
	}
	return advice != nil
}

// resolve finds out whether the call of a key has had its effect, and reports that with a command. It
// returns the run that continues, or "".
func (s *shop) resolve(order, key, command string) string {
	answer := "--no-effect"
	k := s.inspect(order, key)
	for _, r := range s.records(order) {
		if r.reference == k.IdempotencyKey && r.id != "" {
			answer = "--value=" + r.id
			break
		}
	}
	out := s.command(order, append(strings.Fields(command), answer, "--no-wait", "--yes", "-o", "json")...)
	var resolved client.ResolvedOutcome
	_ = json.Unmarshal([]byte(out.Stdout), &resolved) // it is refused if another run has had the same message
	return resolved.RunID
}

// resolveFailedCall is like resolve, for a call that has raised an exception.
func (s *shop) resolveFailedCall(order string, advice []string) {
	repair, undo, key := strings.Fields(advice[1]), strings.Fields(advice[2]), advice[3]
	k := s.inspect(order, key)
	if k.Status != "unknown" && k.Status != "failed" {
		return // another run has had the same message
	}
	for _, r := range s.records(order) {
		if r.reference == k.IdempotencyKey && r.id != "" {
			s.command(order, append(repair, r.id, "--alone", "--no-wait")...)
			return
		}
	}
	s.command(order, append(undo, key)...)
}

// resolveRefund finds out whether a refund has happened, and runs the matching command.
func (s *shop) resolveRefund(o *shopOrder, key string, flags []string) {
	if s.inspect(o.name, key).Status != "undone" {
		return // another run has had the same message
	}
	if payment := s.unrefunded(o.name); payment != "" {
		s.command(o.name, "once", "record", "--value", payment, key)
	} else {
		s.undo(o, key, flags...)
	}
}

// undo reports a refund or a refusal, and cancels the runs that the warning names.
func (s *shop) undo(o *shopOrder, key string, flags ...string) {
	args := append([]string{"once", "forget", "--undone", key}, flags...)
	for _, advice := range undoneRunAdvice.FindAllStringSubmatch(s.whenIdle(o, args...).Stderr, -1) {
		s.command(o.name, "runs", "cancel", advice[1])
	}
}

// whenIdle repeats a command while its key is in use.
func (s *shop) whenIdle(o *shopOrder, args ...string) (out e2e.Output) {
	if problem := e2e.Poll(e2e.WaitTimeout, func() string {
		if out = s.command(o.name, args...); strings.Contains(out.Stderr, "is in use") {
			return out.Stderr
		}
		return ""
	}); problem != "" {
		o.giveUp(problem)
	}
	return out
}

// refundIfUnshipped is customer support, who refund the payment of an order that was cancelled.
func (s *shop) refundIfUnshipped(o *shopOrder) {
	if k := s.inspect(o.name, "charge:"+o.name); k.Status == "succeeded" && s.inspect(o.name, "ship:"+o.name).Status == "" {
		s.refundByHand(o.name, strings.Trim(k.Result, `"`))
		s.undo(o, k.Key)
	}
}

// reconcile enters the records of an order that the gateway has made after a position.
func (s *shop) reconcile(o *shopOrder, position int) {
	for _, r := range slices.DeleteFunc(s.records(o.name), func(r gatewayRecord) bool { return r.sequence <= position }) {
		if r.id == "" || slices.ContainsFunc(s.records(o.name), func(later gatewayRecord) bool {
			return later.action == "refund" && later.id != "" && later.Payment == r.id
		}) {
			if k := s.inspect(o.name, r.onceKey()); k.Status != "succeeded" || k.Result == fmt.Sprintf("%q", r.id) { // otherwise it is a later record's
				s.undo(o, r.onceKey())
			}
			continue
		}
		s.whenIdle(o, "once", "record", r.onceKey(), "--value", r.id)
		if r.action != "refund" {
			continue
		}
		// Its payment may be in the backup, with or without a result.
		if k := s.inspect(o.name, "charge:"+o.name); k.Result == fmt.Sprintf("%q", r.Payment) || k.Status != "succeeded" && k.Status != "undone" {
			s.undo(o, "charge:"+o.name)
		}
	}
}
