//go:build e2e

package replay

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// verdict is what a strict run must do after an edit or an operator's action.
type verdict int

const (
	mustContinue verdict = iota
	mayStop
)

// past is what the ledger shows of a run up to its failure.
type past struct {
	visited map[string]bool
	failed  string // the name of the call
}

func (p past) touches(s *statement) bool {
	return slices.ContainsFunc(s.all(), func(s *statement) bool { return p.visited[s.name] })
}

// counts reports whether a call has succeeded, or has failed in a way that may be an effect.
func (p past) counts(s *statement) bool {
	return p.visited[s.name] && s.service != "" && (s.name != p.failed || s.service != "plain")
}

// hasRecorded reports whether a statement includes a call that counts, a decision, or a function that
// has started.
func (p past) hasRecorded(s *statement) bool {
	return slices.ContainsFunc(s.all(), func(s *statement) bool {
		return p.counts(s) || (s.service == "" && p.visited[s.name])
	})
}

func stopIf(condition bool) verdict {
	if condition {
		return mayStop
	}
	return mustContinue
}

// treeEdit changes the statement at a place of a tree. It returns the statements whose effects may be
// missing afterward, and the oracle for the edit, or nil if the edit does not apply there.
type treeEdit func(t *tree, at place) (changed []*statement, oracle func(past) verdict)

var treeEdits = map[string]treeEdit{
	"fix a body": func(*tree, place) ([]*statement, func(past) verdict) {
		return nil, func(past) verdict { return mustContinue }
	},
	"change an argument, a wording or a key": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.kind == groupStatement || s.kind == pollStatement {
			return nil, nil
		}
		s.variant++
		return nil, func(p past) verdict { return stopIf(p.counts(s) || s.service == "" && p.visited[s.name]) }
	},
	"rename a task": func(t *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.task == s.service { // others call it too
			return nil, nil
		}
		delete(t.tasks, s.task)
		s.task += "_renamed"
		t.tasks[s.task] = s.service
		return nil, func(p past) verdict { return stopIf(p.counts(s)) }
	},
	"add a call of another task": addCall,
	"remove a call":              removeCall,
	"remove a decision": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.kind != questionStatement && s.kind != eventStatement {
			return nil, nil
		}
		at.group.body[at.index] = s.body[0]
		return nil, func(p past) verdict { return stopIf(p.touches(s)) }
	},
	"swap two statements": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		if at.index == 0 || at.statement().kind == pollStatement || at.group.body[at.index-1].kind == pollStatement {
			return nil, nil
		}
		a, b := at.group.body[at.index-1], at.statement()
		at.group.body[at.index-1], at.group.body[at.index] = b, a
		return nil, func(p past) verdict {
			resumes := slices.ContainsFunc(b.all()[1:], func(s *statement) bool { return s.name == p.failed })
			return stopIf(p.touches(a) != p.touches(b) || resumes)
		}
	},
	"move a statement out of its function": func(t *tree, at place) ([]*statement, func(past) verdict) {
		if at.group == t.root || at.statement().kind == pollStatement {
			return nil, nil
		}
		places := t.root.places()
		outer := places[slices.IndexFunc(places, func(p place) bool { return p.statement() == at.group })]
		return move(at, outer.group, outer.index+min(at.index, 1))
	},
	"move a statement into the next function": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		next := slices.IndexFunc(at.group.body[at.index+1:], func(s *statement) bool { return s.kind == groupStatement })
		if next < 0 || at.statement().kind == pollStatement || at.statement().kind == declineStatement {
			return nil, nil
		}
		return move(at, at.group.body[at.index+1+next], 0)
	},
	"wrap a statement in a task": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.kind == pollStatement {
			return nil, nil
		}
		at.group.body[at.index] = &statement{kind: groupStatement, name: "wrapper", body: []*statement{s}}
		return nil, func(p past) verdict { return stopIf(p.touches(s)) }
	},
	"inline a function": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.kind != groupStatement || slices.ContainsFunc(s.body, func(s *statement) bool { return s.kind == pollStatement }) {
			return nil, nil
		}
		at.group.body = slices.Replace(at.group.body, at.index, at.index+1, s.body...)
		return nil, func(p past) verdict { return stopIf(p.touches(s)) }
	},
	"turn a task into a workflow, or the reverse": func(_ *tree, at place) ([]*statement, func(past) verdict) {
		s := at.statement()
		if s.kind != groupStatement {
			return nil, nil
		}
		s.isWorkflow = !s.isWorkflow
		return nil, func(p past) verdict { return stopIf(p.touches(s)) }
	},
}

func addCall(t *tree, at place) ([]*statement, func(past) verdict) {
	added, later := &statement{name: "audit", service: "plain", task: "audit"}, slices.Clone(at.group.body[at.index:])
	t.tasks[added.task], at.group.body = added.service, slices.Insert(at.group.body, at.index, added)
	return []*statement{added}, func(p past) verdict {
		return stopIf(slices.ContainsFunc(later, p.hasRecorded))
	}
}

func removeCall(t *tree, at place) ([]*statement, func(past) verdict) {
	s := at.statement()
	if s.kind != callStatement {
		return nil, nil
	}
	at.group.body = slices.Delete(at.group.body, at.index, at.index+1)
	return []*statement{s}, func(p past) verdict { return stopIf(p.counts(s)) }
}

func move(from place, to *statement, index int) ([]*statement, func(past) verdict) {
	s := from.statement()
	from.group.body = slices.Delete(from.group.body, from.index, from.index+1)
	to.body = slices.Insert(to.body, index, s)
	return s.all(), func(p past) verdict {
		return stopIf(p.touches(s) || p.touches(from.group) && !slices.Contains(from.group.all(), to) || p.touches(to) && slices.Contains(from.group.all(), to))
	}
}

// editTree returns a copy of a tree with one random edit.
func editTree(original *tree, r *rand.Rand) (edited *tree, name string, changed []*statement, oracle func(past) verdict) {
	names := slices.Sorted(maps.Keys(treeEdits))
	for oracle == nil {
		edited, name = &tree{original.seed, original.isAsync, original.root.clone(), maps.Clone(original.tasks)}, names[r.IntN(len(names))]
		for places, tries := edited.root.places(), 0; oracle == nil && tries < 5; tries++ {
			changed, oracle = treeEdits[name](edited, places[r.IntN(len(places))])
		}
	}
	return edited, name, changed, oracle
}
