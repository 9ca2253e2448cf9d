package simulation

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// activate records what happens to an execution when it is created, and again when it becomes due.
func (o *oracle) activate(e *oracleExec, now int64) error {
	if err := o.checkCacheLookup(e, now); err != nil {
		return err
	}
	return o.recordSpawn(e, now)
}

// recordSpawn records the run that a workflow call has spawned.
func (o *oracle) recordSpawn(e *oracleExec, now int64) error {
	if !e.workflow || e.result != "" || e.markedCancelled || e.waiting || !o.live(e.workspace) {
		return nil
	}
	id, _ := state.ParseExecutionID(e.id)
	row := o.view.Execution(id)
	if row.Result == nil || row.Result.Type != state.ResultSpawned {
		return fmt.Errorf("%s did not spawn a run", e.id)
	}
	link, _ := state.ParseExecutionID(row.Result.Link)
	if _, exists := o.runs[link.Run]; exists {
		return fmt.Errorf("%s spawned run %s, which already existed", e.id, link.Run)
	}
	root := &oracleExec{id: row.Result.Link, workspace: e.workspace, parent: e, spawnedBy: e, due: now, retries: e.retries, cacheKey: e.cacheKey, maxAge: e.maxAge, needs: e.needs,
		recurrent: e.recurrent, delay: e.delay, durable: e.durable}
	e.link, e.result = root, "spawned "+root.id
	e.children = append(e.children, root)
	o.runs[link.Run], o.runTags[link.Run], o.runDurable[link.Run], o.runMemo[link.Run] = 0, e.tags(), e.durable, e.memoizesRun
	return o.add(root, link.Run, now)
}

// tags returns an execution's requirements as the tags of the run that it spawns.
func (e *oracleExec) tags() state.Tags {
	tags := state.Tags{}
	for name, values := range e.needs {
		for v := range values {
			tags[name] = append(tags[name], v)
		}
	}
	return tags
}
