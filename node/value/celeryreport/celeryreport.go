// Package celeryreport converts the scheduler's reports on a Celery application to JSON documents,
// which are the same for HTTP clients and for tasks.
package celeryreport

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/celery"
)

// OpenBlob returns the content of a blob.
type OpenBlob func(key string) (io.ReadCloser, error)

// Document returns the document for a report, including the arguments that are stored in blobs.
func Document(report *celery.CeleryReport, open OpenBlob) (*apitype.CeleryReport, error) {
	doc := &apitype.CeleryReport{Workers: []apitype.CeleryWorker{}, Tasks: []apitype.CeleryTask{}, Count: report.Count, Next: report.Next}
	for _, w := range report.Workers {
		doc.Workers = append(doc.Workers, apitype.CeleryWorker(w))
	}
	for _, t := range report.Tasks {
		var values []json.RawMessage
		for _, value := range append([]state.Value{t.Retry}, t.Arguments...) {
			data, err := read(value, open)
			if err != nil {
				return nil, fmt.Errorf("read the arguments of the Celery task %s: %w", t.ID, err)
			}
			values = append(values, data)
		}
		doc.Tasks = append(doc.Tasks, apitype.CeleryTask{ID: t.ID, Workflow: t.Workflow, Queue: t.Queue, Worker: t.Worker, At: t.At, Retry: values[0], Arguments: values[1:]})
	}
	return doc, nil
}

func read(v state.Value, open OpenBlob) (json.RawMessage, error) {
	if v.BlobKey == "" {
		return v.Data, nil
	}
	content, err := open(v.BlobKey)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	data, err := io.ReadAll(content)
	if err != nil || !json.Valid(data) { // a client can upload anything, which must not hide other tasks
		return nil, err
	}
	return data, nil
}
