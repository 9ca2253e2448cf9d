package runs

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func newStreamSummary(v *state.View, s *state.Stream) apitype.StreamFacts {
	return apitype.StreamFacts{State: streamState(s), Length: v.StreamLength(s.ID())}
}

func streamState(s *state.Stream) string {
	switch {
	case s.End != nil:
		return s.End.Reason
	case s.Paused:
		return "paused"
	}
	return "open"
}

// maxShownItems is the maximum number of items in a stream document.
const maxShownItems = 100

// ShowStream serves the newest items of a stream. It is for observers, who do not count as readers
// and so do not unblock the task.
func ShowStream(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.StreamQuery) (*apitype.Stream, error) {
	workspace, name := r.PathValue("workspace"), r.PathValue("stream")
	id, _ := state.ParseStreamID(name)
	v, err := readRun(s, w, r, workspace, id.Run)
	if err != nil {
		return nil, err
	}
	run, ok := FindVisibleRun(v, workspace, id.Run)
	stream := v.Stream(id)
	if !ok || stream == nil || !run.showsStream(stream) {
		return nil, base.NotFound("stream", name)
	}
	doc := apitype.Stream{StreamFacts: newStreamSummary(v, stream), Writer: values.NewExecRef(v, stream.Writer().String(), "", ""), Items: []*apitype.ValueDoc{}}
	if ending := query.StreamEnding(v, stream); ending != nil && ending.Error != nil {
		e := values.NewErrorDoc(ending.Error)
		doc.Error = &e
	}
	end := min(params.Before, doc.Length)
	doc.First = max(end-maxShownItems, 0)
	for next := doc.First; next < end; {
		items, err := s.Archive.Items(r.Context(), v, id, next)
		if err == nil && len(items) == 0 {
			err = fmt.Errorf("stream %s has no item %d, although its length is %d", name, next, doc.Length)
		}
		if err != nil {
			return nil, err
		}
		for i := range items[:min(int64(len(items)), end-next)] {
			doc.Items = append(doc.Items, values.NewValueDoc(v, &items[i]))
		}
		next += int64(len(items))
	}
	return &doc, nil
}

// newCheckpointDocs returns the checkpoints visible to the next attempt of an execution's step,
// except those internal to the Python package.
func newCheckpointDocs(v *state.View, e *state.Execution) map[string]*apitype.ValueDoc {
	docs := map[string]*apitype.ValueDoc{}
	for _, c := range query.Checkpoints(v, e) {
		if !strings.HasPrefix(c.Name, "_") {
			docs[c.Name] = values.NewValueDoc(v, c.Value)
		}
	}
	return docs
}
