package celery

import "github.com/coflux-mesh/coflux/consensus/state"

// CeleryReport is one page of the response to celery.Inspect or celery.Purge.
type CeleryReport struct {
	Workers []CeleryWorker `codec:"w,omitempty"`
	Tasks   []CeleryTask   `codec:"t,omitempty"`
	// Count is the number of tasks that this page has counted or purged.
	Count int `codec:"c,omitempty"`
	// Next is the cursor of the next page, or "".
	Next string `codec:"n,omitempty"`
}

// CeleryWorker is a node or worker that serves a Celery application. See apitype.CeleryWorker.
type CeleryWorker struct {
	Name      string   `codec:"n"`
	Slots     int      `codec:"s"`
	StartedAt int64    `codec:"a"`
	Queues    []string `codec:"q,omitempty"`
	Workflows []string `codec:"w,omitempty"`
}

// CeleryTask is an unfinished attempt of a Celery task. See apitype.CeleryTask.
type CeleryTask struct {
	ID        string        `codec:"i"`
	Workflow  string        `codec:"f"`
	Queue     string        `codec:"q"`
	Worker    string        `codec:"w,omitempty"`
	At        int64         `codec:"t"`
	Arguments []state.Value `codec:"a,omitempty"`
	Retry     state.Value   `codec:"r,omitempty"`
}
