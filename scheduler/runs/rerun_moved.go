package runs

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A user can declare that tasks have moved to another module. The run then computes the keys of their
// calls with the former module, so that they match the earlier calls as if nothing had moved.

// maxMovedRuns is the number of runs that one rerun maps. Repeating it maps the next ones.
const maxMovedRuns = 200

// ParseMoves returns the new module for each old one, given pairs of the form OLD=NEW.
func ParseMoves(pairs []string) (map[string][]string, error) {
	moves := map[string][]string{}
	for _, pair := range pairs {
		from, to, _ := strings.Cut(pair, "=")
		if from == "" || to == "" || from == to {
			return nil, core.Refuse(core.CodeBadRequest, "%s is not a valid move: name two modules, as in shop=shop.billing", strconv.Quote(pair))
		}
		moves[from] = append(moves[from], to)
	}
	return moves, nil
}

// mapMovedTasks returns updated copies of a run and of the runs that it would resume, for those that
// have called a task that has moved. It changes nothing.
func mapMovedTasks(d *core.Decision, workspace, id string, pairs []string) (updated []*state.Run, err error) {
	moves, err := ParseMoves(pairs)
	if len(moves) == 0 {
		return nil, err
	}
	if !d.Run(id).Durable {
		return nil, core.Refuse(core.CodeBadRequest, "run %s is not durable, so a rerun has no calls to map", id)
	}
	applies := false
	for pending := []*state.Run{d.Run(id)}; len(pending) > 0 && len(updated) < maxMovedRuns; pending = pending[1:] {
		run := *pending[0]
		added, err := findMovedTasks(d, workspace, &run, moves)
		if err != nil {
			return nil, err
		}
		if len(added) > 0 {
			run.Moved = slices.Concat(run.Moved, added)
			updated = append(updated, &run)
		}
		applies = applies || len(added) > 0 || slices.ContainsFunc(run.Moved, func(t state.MovedTask) bool { return slices.Contains(moves[t.From], t.To) })
		for called := range d.CalledRuns(run.ID) {
			root := d.LatestAttempt(state.StepID{Run: called.ID, Number: 1})
			if outcome := query.Outcome(&d.View, root.ID()); called.Durable && (outcome == nil || outcome.Type != state.ResultValue) {
				pending = append(pending, called)
			}
		}
	}
	if !applies {
		return nil, &core.Error{Code: core.CodeBadRequest, Message: "run " + id + " has called no task that has moved as in " + strings.Join(pairs, ", "),
			Hint: "the current code must have the task only in the new module, with the same name, and the run must not have called it there"}
	}
	return updated, nil
}

// findMovedTasks returns the tasks that a run has called only in their old modules, and has not mapped.
func findMovedTasks(
	d *core.Decision,
	workspace string,
	run *state.Run,
	moves map[string][]string,
) (found []state.MovedTask, err error) {
	type task struct{ module, name string }
	var called []task
	seen, stranded := map[task]bool{}, map[task]state.StepID{}
	for s := range d.Steps(run.ID) {
		if s.Type != state.TypeTask || s.Sent != nil || s.Number == 1 {
			continue
		}
		t := task{s.Module, s.Target}
		if !seen[t] {
			seen[t], called = true, append(called, t)
		}
		if e := d.LatestAttempt(s.ID()); e.Result == nil && e.Session == "" && e.Code == "" {
			stranded[t] = s.ID()
		}
	}
	for _, t := range called {
		for _, to := range moves[t.module] {
			if seen[task{to, t.name}] || state.FormerModule(run.Moved, to, t.name) != "" ||
				!hasTask(d, workspace, to, t.name) ||
				hasTask(d, workspace, t.module, t.name) {
				continue
			}
			if step, ok := stranded[t]; ok {
				return nil, &core.Error{Code: core.CodeBadRequest, Message: "step " + step.String() + " cannot finish, because " + t.name + " is no longer in " + t.module,
					Hint: "first run 'coflux runs cancel " + step.String() + "'"}
			}
			seen[task{to, t.name}] = true
			found = append(found, state.MovedTask{Name: t.name, From: cmp.Or(state.FormerModule(run.Moved, t.module, t.name), t.module), To: to})
		}
	}
	return found, nil
}

// hasTask reports whether a node serves a task with the current code of its module.
func hasTask(d *core.Decision, workspace, module, name string) bool {
	code := d.CodeForModule(workspace, module)
	for session := range d.SessionsByWorkspace(workspace) {
		if session.State != state.SessionLost && slices.ContainsFunc(session.Targets, func(t state.DeclaredTarget) bool {
			return t.Module == module && t.Name == name && t.Type == state.TypeTask && t.Code == code
		}) {
			return true
		}
	}
	return false
}
