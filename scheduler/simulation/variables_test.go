package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// maybeUseVariable occasionally reads or writes a variable in a workflow, and reports whether it
// did. An execution that would have to wait continues instead, and keeps its place in the queue, so
// that a history's limits cannot deadlock it. Only every third history uses variables.
func (b *simExecution) maybeUseVariable() bool {
	if b.seed%3 != 2 || step(b.id) != runOf(b.id)+":1" || b.variableRNG.IntN(2) > 0 {
		return false
	}
	b.variableRequests++
	name := []string{"a", "a", "b"}[b.variableRNG.IntN(3)]
	b.request = &variables.ReadVariable{Session: b.session, Execution: b.id, Number: b.variableRequests, Name: name, Peek: b.variableRNG.IntN(4) == 0}
	if b.variableRNG.IntN(2) == 0 {
		b.request = &variables.WriteVariable{Session: b.session, Execution: b.id, Number: b.variableRequests, Name: name,
			Value: state.Value{Data: fmt.Append(nil, b.variableRNG.IntN(4))}}
	}
	b.onReply = func(r core.Reply) {
		if r.Err != nil && r.Err.Code != core.CodeBadRequest {
			b.exitIfRefused(r)
		}
	}
	return true
}

// variableKey identifies a variable or, with a run, that run's use of it.
type variableKey struct{ workspace, name, run string }

// oracleVariables is the oracle's model of variables. The empty string means no value.
type oracleVariables struct {
	values map[variableKey]string
	setAt  map[variableKey]int64
	queues map[variableKey][]*oracleUse
	uses   map[variableKey]*oracleUse
}

// oracleUse is one run's use of a variable.
type oracleUse struct {
	exec                         *oracleExec // the attempt that joined the queue
	hasRead, verified, committed bool
	read, written                string
	writer                       *oracleExec
	writeNumber                  int64
}

// outdated reports whether a rerun must not use the variable, given its committed value
// (scheduler/RULES.md 14). Simulated users never restore a value.
func (u *oracleUse) outdated(current string) bool {
	return u.hasRead && (u.committed || u.read != current)
}

func newOracleVariables() oracleVariables {
	return oracleVariables{map[variableKey]string{}, map[variableKey]int64{}, map[variableKey][]*oracleUse{}, map[variableKey]*oracleUse{}}
}

// committedValue returns the value that a workspace reads.
func (o *oracle) committedValue(workspace, name string) string {
	for w := workspace; w != ""; w = o.workspaces[w].base {
		if value := o.variables.values[variableKey{w, name, ""}]; value != "" {
			return value
		}
	}
	return ""
}

// releaseVariables removes finished runs and recurrences from the queues, and commits their writes
// if they succeeded.
func (o *oracle) releaseVariables() {
	for key, queue := range o.variables.queues {
		o.variables.queues[key] = slices.DeleteFunc(queue, func(use *oracleUse) bool {
			last := use.exec
			for last.retry != nil && last.result != "recurred" {
				last = last.retry
			}
			if use.writer == last && (last.result == "recurred" || strings.HasPrefix(last.result, "value")) {
				o.variables.values[key], o.variables.setAt[key], use.committed = use.written, last.endedAt, true
			}
			return last.result != ""
		})
	}
}

// queueAdvanced reports whether a variable that the execution is queued for has changed during the
// execution's lifetime.
func (o *oracle) queueAdvanced(e *oracleExec) bool {
	for key, queue := range o.variables.queues {
		for _, use := range queue {
			if step(use.exec.id) == step(e.id) && key.workspace == e.workspace && o.variables.setAt[key] >= e.createdAt {
				return true
			}
		}
	}
	return false
}

// variablesPreventRerun reports whether a rerun must be refused, because the step's latest attempt
// completed its run in the workspace with a variable that is now outdated.
func (o *oracle) variablesPreventRerun(latest *oracleExec, workspace string) bool {
	run := runOf(latest.id)
	if step(latest.id) != run+":1" || latest.workspace != workspace || !strings.HasPrefix(latest.result, "value") {
		return false
	}
	for key, use := range o.variables.uses {
		if key.run == run && key.workspace == workspace && use.exec.recurrenceStart == latest.recurrenceStart && use.outdated(o.committedValue(workspace, key.name)) {
			return true
		}
	}
	return false
}

// useVariable checks the response to a read, or to a write if written is not empty.
func (o *oracle) useVariable(session, id, name string, number int64, peek bool, written string, reply core.Reply) error {
	e, code := o.authorize(session, id)
	if code == "" && e.cacheKey != "" {
		code = core.CodeBadRequest
	}
	if code != "" {
		return expectRefusal(reply, code)
	}
	current := o.committedValue(e.workspace, name)
	if peek {
		return expectVariable(reply, current)
	}
	key, useKey := variableKey{e.workspace, name, ""}, variableKey{e.workspace, name, runOf(id)}
	queue, use := o.variables.queues[key], o.variables.uses[useKey]
	if !slices.Contains(queue, use) {
		if o.mayDeadlock(e, key) && reply.Err != nil && strings.Contains(reply.Err.Message, "deadlock") {
			return nil // TestVariableWaitsEnd checks that no deadlock is missed
		}
		use = &oracleUse{exec: e}
		for w := e.workspace; w != ""; w = o.workspaces[w].base { // a rerun continues from its base workspace
			if earlier := o.variables.uses[variableKey{w, name, runOf(id)}]; earlier != nil && earlier.exec.recurrenceStart == e.recurrenceStart {
				use.hasRead, use.read, use.committed = earlier.hasRead, earlier.read, earlier.committed
				break
			}
		}
		queue = append(queue, use)
	}
	if queue[0] == use && !use.verified && use.outdated(current) {
		return expectRefusal(reply, core.CodeBadRequest)
	}
	o.variables.queues[key], o.variables.uses[useKey] = queue, use
	if queue[0] != use {
		return expectVariable(reply, "wait")
	}
	if !use.verified {
		use.hasRead, use.verified, use.read = true, true, current
	}
	switch {
	case written != "":
		if use.writer != e || number > use.writeNumber {
			use.writer, use.writeNumber, use.written = e, number, written
		}
		return expectVariable(reply, "")
	case use.writer == e:
		return expectVariable(reply, use.written)
	}
	return expectVariable(reply, use.read)
}

// mayDeadlock reports whether a run in a variable's queue may be waiting for e, as its caller or
// through the queues of other variables.
func (o *oracle) mayDeadlock(e *oracleExec, variable variableKey) bool {
	seen := map[*oracleExec]bool{e: true}
	for todo := []*oracleExec{e}; len(todo) > 0; todo = todo[1:] {
		for id := range o.mayWaitFor(todo[0]) {
			for key, queue := range o.variables.queues {
				i := slices.IndexFunc(queue, func(use *oracleUse) bool { return runOf(use.exec.id) == runOf(id) })
				if i < 0 {
					continue
				}
				if key == variable {
					return true
				}
				for _, behind := range queue[i+1:] {
					if root := o.lastAttempt(behind.exec); !seen[root] {
						seen[root], todo = true, append(todo, root)
					}
				}
			}
		}
	}
	return false
}

func expectVariable(reply core.Reply, want string) error {
	if reply.Err != nil {
		return errors.New("variable access was refused")
	}
	got := ""
	if resp := reply.As[variables.AccessResponse]().Response.Variable; resp.Wait != "" {
		got = "wait"
	} else if resp.Value != nil {
		got = string(resp.Value.Data)
	}
	if got != want {
		return fmt.Errorf("variable = %q, want %q", got, want)
	}
	return nil
}

// compareVariables checks the committed values and the queues.
func (o *oracle) compareVariables(v *state.View) error {
	o.releaseVariables()
	for key, queue := range o.variables.queues {
		var got, want []string
		for lock := range v.VariableQueue(key.workspace, key.name, 0) {
			got = append(got, lock.Run)
		}
		for _, use := range queue {
			want = append(want, runOf(use.exec.id))
		}
		value := ""
		if x := v.Variable(key.workspace, key.name); x != nil {
			value = string(x.Value.Data)
		}
		if !slices.Equal(got, want) || o.live(key.workspace) && value != o.variables.values[key] {
			return fmt.Errorf("variable %v is %q with queue %v, want %q and %v", key, value, got, o.variables.values[key], want)
		}
	}
	return nil
}
